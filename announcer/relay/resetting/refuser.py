"""Fills the sets of announcer/relay/ruleset/synrules.py.

Their elements expire, so a process that crashes leaves none.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from time import monotonic
from typing import Final

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import RefuseConnections, ResetCommand, StopResets
from announcer.relay.probes import version_of
from announcer.relay.resetting.jobs import Job, Jobs
from announcer.relay.ruleset import synrules
from announcer.relay.ruleset.elements import Change

_RETRIES_S: Final = (0.1, 0.4, 0.5, 0.0)
"""The delay after each successive failure to write the nftables sets."""


class Refuser:
    """Maintains the nftables sets of the endpoints whose new TCP connections are refused with a reset.

    `prepare` is called before elements are added, with their IP version and their lifetime in seconds.
    """

    def __init__(self, jobs: Jobs, prepare: Callable[[int, float], None]) -> None:
        self._jobs = jobs
        self._prepare = prepare
        self._since: dict[RefuseConnections, float] = {}
        self._changed: set[int] = set()
        """The IP versions whose sets a queued job will write."""

    def obey(self, command: ResetCommand) -> None:
        """Queue the set update for a RefuseConnections or StopResets. Pending commands share a transaction."""
        if isinstance(command, RefuseConnections):
            self._since[command] = monotonic()
            self._change(command)
        elif isinstance(command, StopResets):
            for stopped in [each for each in self._since if command.covers(each)]:
                del self._since[stopped]
                self._change(stopped)

    def _change(self, command: RefuseConnections) -> None:
        if not self._changed:
            self._jobs.start(self._write())
        self._changed.add(version_of(command.endpoint))

    def _write(self) -> Job:
        """Write the changed sets to the kernel. Failures are retried for about a second, because the speaker sends each
        command only once.
        """
        for wait_s in _RETRIES_S:
            for version in tuple(self._changed):
                with suppress(OSError), closing(Netfilter()) as kernel:
                    self._replace_elements(kernel, version)
                    self._changed.remove(version)
            if not self._changed:
                return
            yield wait_s
        self._changed.clear()

    def _replace_elements(self, kernel: Netfilter, version: int) -> None:
        now = monotonic()
        ages = {each: now - at for each, at in self._since.items() if version_of(each.endpoint) == version}
        elements: dict[str, dict[bytes, int]] = {}
        for stage in synrules.STAGES:
            elements |= {stage.set_of(port): {} for port in (0, 1)}
            for (_, endpoint, port), age in ages.items():
                if (left_ms := int((stage.seconds - age) * 1000)) > 0:
                    elements[stage.set_of(port)][synrules.key(endpoint, port)] = left_ms
        if any(elements.values()):
            self._prepare(version, synrules.LONGEST_S - min(ages.values()))
        flushes = [Change(name, True, [], []) for name in elements]
        additions = [each for name in elements for each in nftables.expiring(version, name, elements[name])]
        nftables.write(kernel, version, [*flushes, *additions], {})
