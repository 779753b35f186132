"""The command `vipring drill`."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Annotated

import typer

from vipring.terminal import (
    Context,
    EitherNamespace,
    Json,
    Kubeconfig,
    console,
    end_as_interrupted,
    examples,
    fail,
    print_json,
    service_key,
    tell,
)

if TYPE_CHECKING:
    from vipring.drill.run import How, Played
    from vipring.drill.target import Target
    from vipring.kube.client import Where

EXAMPLES = examples(
    "vipring drill default/nginx",
    "vipring drill svc/web -n shop --yes -o json # in a script",
    "vipring drill default/nginx --by-hand       # you power off the node",
    "# As root, to measure a client without an ARP entry:",
    'sudo "$(command -v vipring)" drill default/nginx --kubeconfig ~/.kube/config',
)


def drill(
    service: Annotated[
        str, typer.Argument(metavar="[NAMESPACE/]SERVICE", help="The Service, also as svc/NAME.")
    ],
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: EitherNamespace = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask before it begins.")] = False,
    by_hand: Annotated[
        bool, typer.Option("--by-hand", help="Power off the owner's node yourself; changes nothing.")
    ] = False,
    rate: Annotated[
        int, typer.Option("--rate", min=10, max=500, metavar="N", help="Connections a second.")
    ] = 100,
    warm: Annotated[
        bool,
        typer.Option("--warm", help="As root: keep this machine's neighbour entry, as busy clients do."),
    ] = False,
    udp_question: Annotated[
        str | None,
        typer.Option("--udp-question", metavar="TEXT", help="A request that the Service's UDP port answers."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Practise a failover of a Service's address, and measure what clients notice.

    Run it where your clients are. It keeps connecting to the address, crashes the speaker that announces it, and waits for
    recovery. First it lists every other address that will move, and asks.

    Needs `get` on services, and in the speakers' namespace `list` and `patch` on pods, `get` on pods/proxy and pods/log.
    Exit 1 if the drill was refused, or the cluster did not recover.
    """
    from vipring.drill.run import How
    from vipring.kube import lab
    from vipring.kube.client import SourceError, Where
    from vipring.kube.installation import locate_service

    service_key(service)
    how = How(rate=rate, question=udp_question.encode() if udp_question else None, warm=warm, by_hand=by_hand)
    where = Where(kubeconfig=kubeconfig, context=context)
    if refusal := lab.refusal(where):
        fail(refusal)
    if not yes and not sys.stdin.isatty():
        fail("there is no terminal to ask at: --yes begins without a question", 2)
    end_as_interrupted()
    try:
        where, key = locate_service(where, namespace, service)
        aim, played = _drill(where, key, how, yes=yes)
    except SourceError as error:
        fail(str(error))
    except KeyboardInterrupt:
        fail("interrupted; the speaker's pod is as it was", 130)
    _tell(where, aim, played, as_json=as_json)


def _drill(where: Where, key: str, how: How, *, yes: bool) -> tuple[Target, Played]:
    from vipring.drill.cluster import Cluster
    from vipring.drill.errors import DrillError
    from vipring.drill.report import before
    from vipring.drill.run import play, prepare

    async def act(cluster: Cluster, aim: Target) -> Played:
        if not yes and await prepare(cluster, key, how) != aim:
            raise DrillError("addresses have moved since you were asked: nothing was touched, start again")
        return await play(cluster, aim, how, lambda line: tell(where.advice(line)))

    try:
        aim = where.run(lambda client: prepare(Cluster(client, where), key, how))
        for line in before(aim, by_hand=how.by_hand):
            typer.echo(line, err=True)
        if not yes and not typer.confirm("Begin?", err=True):
            fail("nothing was touched")
        return aim, where.run(lambda client: act(Cluster(client, where), aim))
    except DrillError as error:
        fail(where.advice(str(error)))


def _tell(where: Where, aim: Target, played: Played, *, as_json: bool) -> None:
    from vipring.drill.report import after, document

    found = document(aim, played)
    if as_json:
        print_json(found)
    else:
        for line in after(found, near=played.near, noise_ms=played.answers.noise_s * 1000):
            console.print(line, highlight=False, markup=False, soft_wrap=True)
    if found.problem is not None:
        fail(where.advice(found.problem))
