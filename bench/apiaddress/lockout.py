"""Follows the manual's steps for the API servers' address beside ServiceLB, and checks that nobody is locked out.

It checks what `doctor` and the chart say beforehand, that the Service's class keeps ServiceLB away, and the way back
in after a lockout. The API server, kubeadm, Helm, vipring's controller and the CNI plugin portmap are real, and
ServiceLB is a stand-in. No kubelet runs.

It needs root, iptables and containernetworking-plugins, and runs in namespaces of its own for about two minutes.
Go builds kubeadm if the machine has none. Exits with 1 if a check fails.
"""

import argparse
import sys
from typing import Final

import yaml

from bench import yard
from bench.apiaddress.server import LOOPBACK, NODE, TRIES, Server, provide_kubeadm, run, running_server
from bench.apiaddress.trial import ADDRESS, pages_objects
from bench.facts import ROOT
from bench.website import FAILURES
from chaos.helm import RELEASE
from chaos.lab.kubernetes.programs import program, tool
from chaos.lab.plan import API_PORT

_CHART: Final = str(ROOT / "manifests" / "chart")
_SERVICE: Final = "service/vipring-api"
_UPGRADE: Final = ("upgrade", RELEASE, _CHART, "--reuse-values")
_WITHOUT_CLASS: Final = (*_UPGRADE, f"--set=apiServer.address={ADDRESS}", "--set=apiServer.ownClass=false")
_WITH_CLASS: Final = (*_UPGRADE, f"--set=apiServer.address={ADDRESS}", "--set=apiServer.ownClass=true")
_EXEMPTION: Final = ("OUTPUT", "-d", LOOPBACK, "-p", "tcp", "--dport", str(API_PORT), "-j", "ACCEPT")
_OPEN: Final = (TRIES, TRIES, TRIES)
_WITHIN_S: Final = 1200.0


class Checks:
    """Prints each check when it is made. `failed` names those that did not hold."""

    def __init__(self, server: Server) -> None:
        self.failed: list[str] = []
        self._server = server

    def expect(self, what: str, found: str, *, holds: bool) -> None:
        """Record one check."""
        print(f"{'ok' if holds else 'FAILED':<7}{what}: {found}", flush=True)
        if not holds:
            self.failed.append(what)

    def expect_findings(self, what: str, wanted: set[str], *flags: str) -> None:
        """Run `doctor` for the planned address. Its findings must include the wanted ones."""
        findings = self._server.findings(f"--api-address={ADDRESS}", *flags)
        ids = {found["id"] for found in findings}
        self.expect(what, ", ".join(sorted(ids)) or "no finding", holds=wanted <= ids)

    def expect_refusal(self, what: str, reason: str, *arguments: str) -> None:
        """Run Helm, which must fail and name the reason."""
        complaint = self._server.helm(*arguments, may_fail=True)
        holds = reason in complaint
        self.expect(what, f"Helm names {reason}" if holds else complaint or "Helm succeeds", holds=holds)

    def expect_answers(self, what: str, wanted: tuple[int, int, int]) -> None:
        """Connect to the API server's port by each way."""
        counts = self._server.count_answers()
        from_client, from_server, by_loopback = counts
        found = (
            f"of {TRIES} connections each, {from_client} work from another machine, "
            f"{from_server} from the server, and {by_loopback} by {LOOPBACK}"
        )
        self.expect(what, found, holds=counts == wanted)


def check_beforehand(server: Server, checks: Checks) -> None:
    """Install vipring without the address, beside ServiceLB. `doctor` and the chart must name each danger."""
    dangers = {"ApiAddressWithoutClass", "ApiAddressInIpvsMode", "ApiAddressNeededToStart"}
    server.turn_service_lb_on()
    server.add_host_name("api.example.test", ADDRESS)
    server.configure_kubeadm("api.example.test", ADDRESS)
    checks.expect_findings("doctor, before the installation", dangers, "--pre")

    server.helm("install", RELEASE, _CHART)
    server.kubectl("wait", "--for=condition=Established", "crd", "--all")
    server.kubectl("apply", "--filename=-", given=yaml.safe_dump_all(pages_objects()))
    checks.expect_findings("doctor, before the value is set", dangers)

    server.configure_kubeadm("unknown.example.test", ADDRESS)
    unchecked = [
        found for found in server.findings(f"--api-address={ADDRESS}") if found["id"] == "NotChecked"
    ]
    named = "unknown.example.test" in str(unchecked)
    checks.expect("doctor, with an unknown name", "not checked" if named else "no such finding", holds=named)

    server.configure_kubeadm(ADDRESS, ADDRESS)
    checks.expect_refusal("The address is kubeadm's endpoint", "controlPlaneEndpoint", *_WITH_CLASS)
    server.configure_kubeadm(NODE, ADDRESS)
    checks.expect_refusal("No class, beside ServiceLB", "apiServer.ownClass=true", *_WITHOUT_CLASS)


def set_address(server: Server, *arguments: str) -> None:
    """Run Helm, let ServiceLB see the result, and wait until the Service has the address."""
    server.helm(*arguments)
    server.kubectl("wait", f"--for=jsonpath={{.status.loadBalancer.ingress[0].ip}}={ADDRESS}", _SERVICE)
    server.reconcile_service_lb()


def check_class(server: Server, checks: Checks) -> None:
    """The manual's command must leave the port open, whenever ServiceLB is turned on."""
    set_address(server, *_WITH_CLASS)
    checks.expect_answers("With the class, ServiceLB on before", _OPEN)

    server.turn_service_lb_off()
    server.helm(*_UPGRADE, "--set=apiServer.address=")
    set_address(server, *_WITH_CLASS)
    server.turn_service_lb_on()
    checks.expect_answers("With the class, ServiceLB on later", _OPEN)


def check_removal_of_class(server: Server, checks: Checks) -> None:
    """Replace the Service by one without a class, which cannot get its class back."""
    server.turn_service_lb_off()
    server.kubectl("delete", _SERVICE)
    set_address(server, *_WITHOUT_CLASS)
    checks.expect_refusal("A class for the existing Service", "loadBalancerClass", *_WITH_CLASS)


def check_way_back_in(server: Server, checks: Checks) -> None:
    """Let ServiceLB claim the Service without a class, and follow the manual's steps after a lockout."""
    server.turn_service_lb_on()
    checks.expect_answers("Without the class, ServiceLB locks everybody out", (0, 0, 0))

    run("iptables", "-t", "nat", "-I", *_EXEMPTION)
    checks.expect_answers("The manual's rule opens the loopback address", (0, 0, TRIES))

    server.kubectl("delete", _SERVICE)
    server.reconcile_service_lb()
    run("iptables", "-t", "nat", "-D", *_EXEMPTION)
    checks.expect_answers("The Service is deleted", _OPEN)

    set_address(server, *_WITH_CLASS)
    checks.expect_answers("The Service is replaced by one with the class", _OPEN)


def play() -> list[str]:
    """Make all checks, each of which begins where the last one ended. Returns the failed ones."""
    with running_server() as server:
        checks = Checks(server)
        check_beforehand(server, checks)
        with server.running_controller():
            check_class(server, checks)
            check_removal_of_class(server, checks)
            check_way_back_in(server, checks)
    return checks.failed


def provide_programs() -> None:
    """Find, install or build the programs. The namespaces have no network for that."""
    for name in ("etcd", "kube-apiserver", "kube-controller-manager"):
        program(name)
    provide_kubeadm()
    tool("helm4")
    tool("kubectl")


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.apiaddress.lockout",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    return parser.parse_args(argv)


def main(argv: list[str] | None = None) -> int:
    """Make the checks in new namespaces."""
    args = parse(argv)
    try:
        if not args.inside:
            provide_programs()
            return yard.enter("bench.apiaddress.lockout", ["--inside"], timeout_s=_WITHIN_S)
        failed = play()
    except FAILURES as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    print(f"Failed: {'; '.join(failed)}." if failed else "Every check passed.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
