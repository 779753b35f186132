"""Three real speakers among stub members. Each public method is a step of the benchmark, and returns its figures."""

import subprocess
import sys
import time
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from statistics import mean, median
from typing import Final

import msgspec

from announcer.relay.probes import PROVEN, Kind
from bench.facts import ROOT
from bench.scale import meters
from bench.scale.layout import OWNED, POD_NETWORK, REAL, STUB_NETWORK, Layout
from bench.scale.results import Figures
from bench.scale.site import VIPRING, Site, in_parallel, ip, nft, wait
from bench.scale.stubs import Settings
from chaos.errors import ChaosError
from chaos.lab.network.switch import SWITCH
from chaos.stage import STATUS_PORT

_HOST: Final = "n4"
"""The network namespace of all stubs. It has no Node."""
_DETECTION_S: Final = 0.4
"""From a node's death until its watchers' verdict."""
_AFTERMATH_S: Final = 7.0
"""Covers the grace period, at whose end the relay counts its majority again."""
_ENTRY_LIVES_S: Final = 90.0
"""By then the kernel has forgotten a neighbour that was used only at the start."""
_GC_THRESH1: Final = 128
"""A node forgets no neighbour while it has fewer, so waiting for that makes sense only in a larger cluster."""
_QUIET: Final = 0.12
"""A speaker that needs less than this share of a core has finished its start."""
_OUTAGE_S: Final = 3.0
_COMMAND_S: Final = 45.0
_VERSION: Final = "import vipring; print(vipring.__version__)"


def _host_rules(address: str) -> str:
    """Rules that answer proofs like a speaker's, and drop all that is for a dead stub.

    A proof names its node in the payload.
    """
    proof = f"icmp type echo-request @th,64,64 0x{Kind.PROOF.value.hex()}"
    answer = f"ip saddr set {address} icmp type set echo-reply @th,64,64 set 0x{PROVEN.hex()}"
    return f"""
        table ip stubs {{
            chain dead {{ type filter hook prerouting priority 0; }}
            chain proofs {{ type filter hook forward priority 0; {proof} {answer} accept; drop; }}
        }}
        table arp stubs {{
            chain dead {{ type filter hook input priority 0; }}
        }}
    """


class Crowd:
    def __init__(self, size: int, source: Path, logs: Path, *, rest_s: float) -> None:
        self._size = size
        self._rest_s = rest_s
        self._started = 0.0
        layout = Layout(size)
        self._layout = layout
        site = Site(len(REAL) + 1, source, logs)
        self._site = site
        self._connect_stubs()
        site.add_services(layout.endpoints, REAL)
        in_parallel(self._register, layout.stubs, 4)
        for node in REAL:
            site.add_node(node, site.address(node))
        meters.count_broadcasts(site, REAL)
        version_query = site.spawn(SWITCH, "version", [sys.executable, "-c", _VERSION], piped=True)
        version, _ = version_query.communicate()
        settings = Settings(
            addresses=layout.addresses,
            absent=layout.newcomer,
            secret=site.key,
            version=version.strip(),
            speaker_url=f"http://{site.address(REAL[0])}:{STATUS_PORT}",
        )
        command = [sys.executable, "-m", "bench.scale.stubs"]
        self._stubs = site.spawn(_HOST, "stubs", command, piped=True, PYTHONPATH=str(ROOT))
        self._tell(msgspec.json.encode(settings).decode())

    def _connect_stubs(self) -> None:
        layout = self._layout
        site = self._site
        ip([f"route add local {network} dev lo" for network in (STUB_NETWORK, POD_NETWORK)], _HOST)
        nft(_host_rules(site.address(_HOST)), _HOST)
        ip([f"route add {STUB_NETWORK} via {site.address(_HOST)}"])
        for node in REAL:
            ip(
                [
                    f"route add {layout.pod_networks[stub]} via {layout.addresses[stub]}"
                    for stub in layout.stubs
                ],
                node,
            )

    def _register(self, stub: str) -> None:
        self._site.add_node(stub, self._layout.addresses[stub])
        self._site.add_speaker_pod(stub, self._layout.addresses[stub], ready=True)

    def _tell(self, *words: str) -> None:
        print(*words, file=self._stubs.stdin, flush=True)
        if not self._stubs.stdout.readline():
            raise ChaosError("the stubs' process has ended")

    def _settle(self) -> None:
        def settled() -> bool:
            before = meters.cpu_s(self._site)
            time.sleep(1)  # the CPU time is measured over this second
            return max((meters.cpu_s(self._site) - before).values()) < _QUIET and self._site.ring_has(
                self._size
            )

        wait("quiet speakers that know all members", settled, 180, every_s=0)

    def _observe(self, seconds: float) -> int:
        """Wait, and return the most neighbour entries meanwhile."""
        most = 0
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            time.sleep(min(left, 0.5))
            most = max(most, meters.neighbours(self._site))
        return most

    def _outlast_start(self) -> None:
        if self._size > _GC_THRESH1:
            time.sleep(max(0, self._started + _ENTRY_LIVES_S - time.monotonic()))

    def measure_start(self) -> Figures:
        began = time.monotonic()
        in_parallel(self._site.start_speaker, REAL, len(REAL))
        self._started = time.monotonic()
        self._settle()
        self._site.report_rolled_out()
        return {
            "cpu_s": median(meters.cpu_s(self._site).values()),
            "ready_s": self._started - began,
            "neighbours": meters.neighbours(self._site),
            "broadcasts": meters.broadcasts().total() / len(REAL),
        }

    def measure_command(self, name: str) -> Figures:
        """Run a command of vipring, and keep its output beside the logs."""
        self._tell("refresh")
        site = self._site
        began = time.monotonic()
        variables = {"KUBECONFIG": str(site.plane.kubeconfig), "COLUMNS": "120"}
        with site.spawn(SWITCH, name, [*VIPRING, name], piped=True, **variables) as process:
            try:
                output, _ = process.communicate(timeout=_COMMAND_S)
            except subprocess.TimeoutExpired:
                process.kill()
                raise ChaosError(f"no result within {_COMMAND_S:g} s") from None
        (site.logs / f"{name}.txt").write_text(output)
        return {"seconds": time.monotonic() - began, "lines": output.count("\n"), "code": process.returncode}

    def measure_outage(self) -> Figures:
        """Restart the API server, and wait until each speaker has listed and watches all that it watched before."""
        site = self._site
        watched = {(read.node, read.resource) for read in meters.reads(site) if read.verb == "watch"}
        expected = {(node, verb, resource) for node, resource in watched for verb in ("list", "watch")}
        site.plane.stop_server()
        time.sleep(_OUTAGE_S)
        mark = site.plane.audit.mark()
        before = meters.api_bytes(site)
        site.plane.start_server()
        wait(
            "all lists and watches", lambda: expected <= {read[:3] for read in meters.reads(site, mark)}, 150
        )
        self._settle()
        back = min(read.at for read in meters.reads(site, mark))
        first_pages = {
            (read.node, read.resource): read.at - back
            for read in reversed(meters.reads(site, mark))
            if read.verb == "list"
        }
        large = [at for (_, resource), at in first_pages.items() if resource in {"nodes", "pods"}]
        return {
            "megabytes": median((meters.api_bytes(site) - before).values()) / 1e6,
            "first_s": min(large),
            "last_s": max(large),
            "slices_s": max(at for (_, resource), at in first_pages.items() if resource == "endpointslices"),
        }

    def measure_rest(self) -> Figures:
        self._outlast_start()
        frames = meters.broadcasts()
        used = meters.cpu_s(self._site)
        entries = self._observe(self._rest_s)
        used = meters.cpu_s(self._site) - used
        frames = meters.broadcasts() - frames
        rates = {
            f"{kind}_per_s": frames[kind] / len(REAL) / self._rest_s
            for kind in ("kernel", "hellos", "probes")
        }
        return rates | {
            "seconds": self._rest_s,
            "cpu_percent": 100 * mean(used.values()) / self._rest_s,
            "neighbours": entries,
            "projected_per_s": (rates["kernel_per_s"] + rates["hellos_per_s"]) * self._size,
        }

    def _cut(self, stubs: Sequence[str]) -> None:
        rules = []
        for stub in stubs:
            address = ip_address(self._layout.addresses[stub])
            rules += [
                f"ip stubs dead ip daddr {address}",
                f"ip stubs dead ip daddr {self._layout.pod_networks[stub]}",
                f"ip stubs dead icmp type echo-request @th,192,32 {int(address)}",
                f"arp stubs dead arp daddr ip {address}",
            ]
        self._tell("silence", *stubs)
        nft("".join(f"add rule {rule} drop\n" for rule in rules), _HOST)
        time.sleep(_DETECTION_S)

    def _die(self, groups: Sequence[Sequence[str]], *, message: str = "dead") -> Figures:
        """Let one group of stubs die after the other. They all return in the end."""
        frames = meters.broadcasts()
        took = []
        entries = 0
        dead = []
        used = meters.cpu_s(self._site)
        try:
            for group in groups:
                dead += group
                pairs = self._layout.pairs(group)
                watchers = {stub: self._layout.watchers(stub, dead) for stub in group}
                words = [
                    ",".join([stub, *(each for each in watchers[stub] if each not in REAL)]) for stub in group
                ]
                self._cut(group)
                verdict = time.monotonic()
                self._tell(message, *words)
                took += meters.avoided_after(REAL, pairs, verdict)
                entries = max(entries, self._observe(_AFTERMATH_S if group is groups[-1] else 1.5))
            sent = (meters.broadcasts() - frames)["kernel"] / len(REAL) / len(groups)
            used = meters.cpu_s(self._site) - used
        finally:
            nft("flush chain ip stubs dead\nflush chain arp stubs dead", _HOST)
            self._tell("join", *dead)
        self._settle()
        return {
            "median_s": median(took),
            "longest_s": max(took),
            "cpu_s": mean(used.values()) / len(groups),
            "neighbours": entries,
            "broadcasts": sent,
            "projected": sent * self._size,
        }

    def measure_death(self) -> Figures:
        self._outlast_start()
        return self._die([[stub] for stub in self._layout.victims[:5]])

    def measure_rack(self) -> Figures:
        self._outlast_start()
        return self._die([self._layout.victims[-20:]])

    def measure_watcher(self) -> Figures:
        """A stub dies that a real speaker watches.

        The other watchers only suspect it, so the speaker must spread the verdict.
        """
        layout = self._layout
        watched = (stub for stub in layout.stubs if len({*REAL} & {*layout.watchers(stub)}) == 1)
        self._outlast_start()
        return self._die([[next(stub for stub in watched if layout.pairs([stub]))]], message="suspect")

    def measure_join(self) -> Figures:
        """A node joins that was never a member."""

        def silent() -> bool:
            before = meters.broadcasts()
            time.sleep(3)  # the announcements are counted over this time
            return not (meters.broadcasts() - before)["announcements"]

        wait("the end of earlier announcements", silent, 30, every_s=0)
        frames = meters.broadcasts()
        self._register(self._layout.newcomer)
        self._tell("join", self._layout.newcomer)
        self._size += 1
        time.sleep(5)  # the announcements that the join causes are counted meanwhile
        self._settle()
        sent = (meters.broadcasts() - frames)["announcements"]
        return {"announcements": sent, "an_address": sent / (OWNED * len(REAL))}
