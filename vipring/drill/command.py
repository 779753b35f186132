"""The command `vipring drill`."""

import sys
from pathlib import Path
from typing import Annotated, Final

import typer

from vipring.drill.errors import DrillError
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate_service
from vipring.terminal import (
    Context,
    EitherNamespace,
    Json,
    Kubeconfig,
    console,
    duration_option,
    end_as_interrupted,
    examples,
    fail,
    print_json,
    service_key,
    tell,
)
lazy from vipring.drill.cluster import Cluster
lazy from vipring.drill.report import after, before, document
lazy from vipring.drill.run import DrillOptions, Played, play, prepare
lazy from vipring.drill.target import Target
lazy from vipring.drill.website import Website, website
lazy from vipring.kube import lab

EXAMPLES = examples(
    "vipring drill default/nginx",
    "vipring drill svc/web -n shop --yes -o json # in a script",
    "vipring drill default/nginx --by-hand       # you power off the node",
    "# A website, through its ingress controller's Service:",
    "vipring drill traefik/traefik --by-hand --url https://shop.example.com/",
    "# As root, to measure a client without an ARP entry:",
    'sudo "$(command -v vipring)" drill default/nginx --kubeconfig ~/.kube/config',
)
RATE: Final = 100
WEBSITE_RATE: Final = 20
"""The default requests per second with --url. It is low because each costs the website a handshake and a page."""
MOST_OPEN: Final = 500
"""The maximum number of requests in flight, which is --rate times --request-timeout.

Each needs a file descriptor, as do the timed-out requests that `client.MOST_FOLLOWED` limits.
"""


def drill(
    service: Annotated[
        str, typer.Argument(metavar="[NAMESPACE/]SERVICE", help="The Service, also as svc/NAME.")
    ],
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: EitherNamespace = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    by_hand: Annotated[
        bool,
        typer.Option("--by-hand", help="Power off the owner's node yourself. The command only measures."),
    ] = False,
    url: Annotated[
        str | None,
        typer.Option(
            "--url", metavar="URL", help="Request this page from the Service's address, as in curl --resolve."
        ),
    ] = None,
    cacert: Annotated[
        Path | None,
        typer.Option("--cacert", metavar="FILE", help="Verify the website with these CAs, not the system's."),
    ] = None,
    insecure: Annotated[
        bool, typer.Option("--insecure", "-k", help="Accept any certificate from the website.")
    ] = False,
    rate: Annotated[
        int | None,
        typer.Option(
            "--rate",
            min=10,
            max=500,
            metavar="N",
            help=f"Requests per second (default: {RATE}, or {WEBSITE_RATE} with --url).",
        ),
    ] = None,
    request_timeout: Annotated[
        float, duration_option("--request-timeout", "A slower request counts as failed.", least=0.1)
    ] = 1,
    hang_timeout: Annotated[
        float,
        duration_option(
            "--hang-timeout",
            "Keep waiting for a slower request, as a browser does, until it is this old. 0 turns that off.",
        ),
    ] = 60,
    timeout: Annotated[
        float, duration_option("--timeout", "Give up if requests still fail this long after the failover.")
    ] = 120,
    max_outage: Annotated[
        float | None, duration_option("--max-outage", "Exit 1 if the outage is longer, such as 2s.")
    ] = None,
    max_wait: Annotated[
        float | None, duration_option("--max-wait", "Exit 1 if a request takes longer, such as 10s.")
    ] = None,
    warm: Annotated[
        bool,
        typer.Option(
            "--warm",
            help="Keep this machine's ARP or NDP entry, as busy clients do. "
            "By default, a drill run as root deletes it.",
        ),
    ] = False,
    udp_question: Annotated[
        str | None,
        typer.Option(
            "--udp-question", metavar="TEXT", help="The payload of UDP probes. The Service must reply to it."
        ),
    ] = None,
    as_json: Json = False,
) -> None:
    """Test a failover of a Service's address, and measure the outage for clients.

    Run the command on your clients' network. It first lists the other addresses that will move, and asks for
    confirmation. Then it connects to the address repeatedly, crashes the speaker that announces it, and waits until
    requests stop failing. It also reports the slowest request.

    You need `get` on services. In the speakers' namespace, you also need `list` and `patch` on pods, and `get` on
    pods/proxy and pods/log. Exit 1 if the drill was refused, the cluster did not recover, or --max-outage or --max-wait
    was exceeded.
    """
    service_key(service)
    if url is not None and udp_question is not None:
        fail("--url and --udp-question exclude each other", 2)
    rate = rate or (RATE if url is None else WEBSITE_RATE)
    if rate * request_timeout > MOST_OPEN:
        fail(f"--request-timeout is too long for --rate {rate}; allowed: at most {MOST_OPEN / rate:g}s", 2)
    if max_wait is not None and max_wait > max(hang_timeout, request_timeout):
        fail(f"--max-wait is longer than the drill waits for a request; add --hang-timeout {max_wait:g}s", 2)
    how = DrillOptions(
        rate=rate,
        question=udp_question.encode() if udp_question else None,
        warm=warm,
        by_hand=by_hand,
        website=_website(url, cacert, insecure=insecure),
        request_timeout_s=request_timeout,
        served_within_s=timeout,
        hang_timeout_s=hang_timeout,
    )
    where = Where(kubeconfig=kubeconfig, context=context)
    if refusal := lab.refusal(where):
        fail(refusal)
    if not yes and not sys.stdin.isatty():
        fail("there is no terminal to ask for confirmation: add --yes to begin without it", 2)
    end_as_interrupted()
    try:
        where, key = locate_service(where, namespace, service)
        aim, played = _drill(where, key, how, yes=yes, needs_tcp=max_wait is not None)
    except SourceError as error:
        fail(str(error))
    except KeyboardInterrupt:
        fail("interrupted; the speaker's pod is as it was", 130)
    _tell(where, aim, played, max_outage, max_wait, as_json=as_json)


def _website(url: str | None, cacert: Path | None, *, insecure: bool) -> Website | None:
    if url is None:
        if cacert or insecure:
            fail("--cacert and --insecure need --url", 2)
        return None
    try:
        return website(url, cacert=cacert, insecure=insecure)
    except DrillError as error:
        fail(str(error), 2)


def _drill(where: Where, key: str, how: DrillOptions, *, yes: bool, needs_tcp: bool) -> tuple[Target, Played]:
    async def act(cluster: Cluster, aim: Target) -> Played:
        if not yes and await prepare(cluster, key, how) != aim:
            raise DrillError("addresses have moved since you were asked: nothing was touched, start again")
        return await play(cluster, aim, how, lambda line: tell(where.advice(line)))

    try:
        aim = where.run(lambda client: prepare(Cluster(client, where), key, how))
        if needs_tcp and aim.drill_port.protocol != "TCP":
            fail(f"--max-wait needs TCP, but the drill asks {key} by UDP: use --max-outage")
        for line in before(aim, by_hand=how.by_hand):
            typer.echo(line, err=True)
        if not yes:
            confirmed = typer.confirm("Begin?", err=True)
            if not confirmed:
                fail("nothing was touched")
        played = where.run(lambda client: act(Cluster(client, where), aim))
    except DrillError as error:
        fail(where.advice(str(error)))
    return aim, played


def _tell(
    where: Where,
    aim: Target,
    played: Played,
    max_outage_s: float | None,
    max_wait_s: float | None,
    *,
    as_json: bool,
) -> None:
    found = document(aim, played, max_outage_s, max_wait_s)
    if as_json:
        print_json(found)
    else:
        for line in after(found, near=played.near, noise_ms=played.answers.noise_s * 1000):
            console.print(line, highlight=False, markup=False, soft_wrap=True)
    if found.problem is not None:
        fail(where.advice(found.problem))
