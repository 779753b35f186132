"""Reports speakers and controllers that cannot read from the API server, with a remedy for each kind of error. Pure."""

import math
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from msgspec.structs import replace

from cluster.errors import ApiFault
from cluster.text import few
from speaker.status import Unready
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot, seconds_between
from vipring.health.wording.words import grouped, named, of_nodes

WRONG_CLOCK_S: Final = 120.0
"""The clock skew from this machine beyond which a speaker is suspected of rejecting valid certificates."""
_NO_RESTART: Final = "Do not restart working speakers meanwhile, because they would lose their addresses."
_REMEDIES: Final[dict[str, str]] = {
    ApiFault.NO_ANSWER: f"Start the API server, or repair the network path to it. {_NO_RESTART}",
    ApiFault.CERTIFICATE: (
        "Renew the API server's certificate if it has expired or lacks the address in the error. If you have replaced "
        f"the cluster's CA, restart kube-controller-manager, which publishes it to the Pods. {_NO_RESTART}"
    ),
    ApiFault.FORBIDDEN: (
        "Restore vipring's roles and their bindings, by applying its chart or manifests again. "
        "No restart is needed afterwards."
    ),
}
_ANY_FAULT: Final = (
    "If the error is a 401, restart these Pods, so that they get new tokens. If it is a 403, restore vipring's roles. "
    "Otherwise, start the API server or repair the network path to it, and do not restart speakers meanwhile."
)
"""The remedy if the error has no known code, as in an old bundle."""
_NO_PROXY: Final = (
    "Start the node's kube-proxy or its replacement, which serves the API server's ClusterIP. "
    f"If that runs, start the API server. {_NO_RESTART}"
)


def check_api(snapshot: Snapshot) -> Iterator[Finding]:
    """Report speakers and controllers whose requests fail, with one finding for each kind of error."""
    speakers = {node: status.api for node, status in snapshot.heard().items() if status.api.error}
    controllers = [
        (controller.pod, controller.status)
        for controller in snapshot.controllers
        if controller.status is not None and controller.status.api_errors
    ]
    codes = [api.error_code for api in speakers.values()]
    codes += [status.api_error_code for _, status in controllers]
    for code in dict.fromkeys(codes):
        errors = {node: api.error for node, api in speakers.items() if api.error_code == code}
        who = [f"the speaker on {few(errors)}"] if errors else []
        pods = []
        for pod, status in controllers:
            if status.api_error_code == code:
                errors.setdefault(pod.node, ": ".join(min(status.api_errors.items())))
                pods.append(pod.name)
        remedy = _REMEDIES.get(code, _ANY_FAULT)
        if code == ApiFault.UNAUTHORIZED:
            remedy = _new_tokens(snapshot, speakers=bool(who), controllers=pods)
        if pods:
            who.append(f"the {named('controller', pods)}")
        cause = (
            f"{' and '.join(who)} cannot read from the API server, "
            f"so changes in the cluster do not take effect: {next(iter(errors.values()))}"
        )
        yield _with_wrong_clock(snapshot, of_nodes("ApiServerUnreachable", sorted(errors), cause, remedy))


def _new_tokens(snapshot: Snapshot, *, speakers: bool, controllers: Sequence[str]) -> str:
    """Return the remedy for rejected tokens.

    The speakers get a rolling restart, which stops at the first one if new tokens are rejected too.
    """
    namespace = snapshot.namespace
    commands = []
    if speakers:
        names = " ".join(daemon_set.name for daemon_set in snapshot.daemon_sets) or "NAME"
        commands.append(f"`kubectl rollout restart daemonset -n {namespace} {names}`")
    if controllers:
        commands.append(f"`kubectl delete pod -n {namespace} {' '.join(controllers)}`")
    return (
        "The API server runs, but rejects the tokens of these Pods. "
        f"If `kubectl get serviceaccounts -n {namespace}` lacks their accounts, apply vipring's chart or manifests "
        f"again. Then replace the Pods, so that they get new tokens: run {' and '.join(commands)}."
    )


def check_starts(snapshot: Snapshot) -> Iterator[Finding]:
    """Report speakers that have not reached the API server since they started, and so have no cached state."""
    heard = snapshot.heard()
    blind = {node: status for node, status in heard.items() if status.not_ready_code == Unready.FIRST_LIST}
    # Decide whether all speakers lack API access. With --url, only one speaker is queried. If it has live ring
    # peers, they may well have access and be announcing, so the answer is no.
    all_blind = len(blind) == len(heard) and not (
        snapshot.by_url and any(status.ring.alive > 1 for status in heard.values())
    )
    for code, nodes in grouped(
        (status.api.error_code, node) for node, status in blind.items() if status.api.error
    ):
        remedy = _NO_PROXY if code in {ApiFault.NO_ANSWER, ""} else _REMEDIES.get(code, _ANY_FAULT)
        if code == ApiFault.UNAUTHORIZED:
            pods = (
                speaker.pod.name for speaker in snapshot.speakers if speaker.pod and speaker.node in nodes
            )
            remedy = (
                "The API server rejects its token. Replace the Pod, so that it gets a new one: run "
                f"`kubectl delete pod -n {snapshot.namespace} {next(pods, 'POD')}`. If that one is rejected too, give "
                f"all API servers the same --service-account-key-file. {_NO_RESTART}"
            )
        found = of_nodes(
            "StartedWithoutApi",
            nodes,
            f"the speaker has started without the API server, so it announces nothing: {blind[nodes[0]].api.error}",
            remedy,
            severity="error" if all_blind else None,
        )
        yield _with_wrong_clock(snapshot, found)


def _with_wrong_clock(snapshot: Snapshot, found: Finding) -> Finding:
    """Return the finding, extended by a hint on clock skew if one of its nodes has a wrong clock."""
    wrong = {
        speaker.node: f"{_minute(speaker.status.now)} on {speaker.node}, but {_minute(speaker.answered)} here"
        for speaker in snapshot.speakers
        if speaker.node in found.nodes
        and speaker.status is not None
        and WRONG_CLOCK_S < abs(seconds_between(speaker.status.now, speaker.answered)) < math.inf
    }
    if not wrong:
        return found
    return replace(
        found,
        cause=f"{found.cause}; the time is {next(iter(wrong.values()))}",
        remedy=(
            f"Correct the clock of {few(wrong)}, because certificates depend on it. "
            f"If the error stays: {found.remedy}"
        ),
    )


def _minute(time: str) -> str:
    return f"{datetime.fromisoformat(time):%Y-%m-%d %H:%M} UTC"
