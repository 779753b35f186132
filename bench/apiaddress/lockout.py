"""Follows the manual's steps for the API servers' address beside ServiceLB, and checks that nobody is locked out.

It checks what `doctor` and the chart say beforehand, that the one value keeps ServiceLB away by each way of setting it,
and the way back in after a lockout. The API server, kubeadm, Helm, vipring's controller and the CNI plugin portmap
are real, and ServiceLB is a stand-in. No kubelet runs.

It needs root, the git history, iptables and containernetworking-plugins, and runs in namespaces of its own.
Go builds kubeadm if the machine has none. Exits with 1 if a check fails.
"""

import argparse
import contextlib
import sys
from collections.abc import Callable
from typing import Final

import yaml

from bench import yard
from bench.apiaddress.server import LOOPBACK, NODE, TRIES, Server, provide_kubeadm, run, running_server
from bench.apiaddress.trial import ADDRESS, pages_objects
from bench.facts import ROOT
from bench.website import FAILURES
from chaos import released
from chaos.errors import ChaosError
from chaos.helm import RELEASE
from chaos.lab.kubernetes.programs import program, tool
from chaos.lab.plan import API_PORT

_CHART: Final = str(ROOT / "manifests" / "chart")
_SERVICE: Final = "service/vipring-api"
_VALUE: Final = f"--set=apiServer.address={ADDRESS}"
_UPGRADE: Final = ("upgrade", RELEASE, _CHART)
_SET_ADDRESS: Final = (*_UPGRADE, "--reuse-values", _VALUE)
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
    dangers = {"OtherLoadBalancer", "ApiAddressInIpvsMode", "ApiAddressNeededToStart"}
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
    checks.expect_refusal("The address is kubeadm's endpoint", "controlPlaneEndpoint", *_SET_ADDRESS)
    server.configure_kubeadm(NODE, ADDRESS)
    server.turn_service_lb_off()


def await_address(server: Server) -> None:
    """Wait until the Service has the address, and let ServiceLB see it."""
    server.kubectl("wait", f"--for=jsonpath={{.status.loadBalancer.ingress[0].ip}}={ADDRESS}", _SERVICE)
    server.reconcile_service_lb()


def use_chart_without_class(server: Server, *values: str) -> None:
    """Switch to the chart of 0.10.0, whose Service has no class, with only these values."""
    chart = released.sources(released.V0_10_0) / "manifests" / "chart"
    server.helm("upgrade", RELEASE, str(chart), "--reset-values", *values)


def apply_rendered_service(server: Server, *values: str) -> None:
    """Apply the address's Service from `helm template`, which cannot look at the cluster."""
    only = "--show-only=templates/apiaddress.yaml"
    text = server.helm_output("template", RELEASE, _CHART, only, _VALUE, *values)
    server.kubectl("apply", "--filename=-", given=text)


def check_one_value(server: Server, checks: Checks, distribution: str) -> None:
    """The address's value alone must leave the port open beside a running ServiceLB, however it is set."""

    def upgrade_chart_without_class() -> None:
        use_chart_without_class(server)
        server.helm(*_SET_ADDRESS)

    ways: dict[str, Callable[[], object]] = {
        "`helm template`": lambda: apply_rendered_service(server),
        "Helm": lambda: server.helm(*_UPGRADE, _VALUE),
        "--reuse-values from 0.10.0": upgrade_chart_without_class,
    }
    server.turn_service_lb_on(distribution)
    for way, set_value in ways.items():
        set_value()
        await_address(server)
        checks.expect_answers(f"The value alone by {way}, on {distribution}", _OPEN)
        server.kubectl("delete", _SERVICE)
    notes = server.helm_output("get", "notes", RELEASE)
    warns = "ServiceLB runs" in notes
    checks.expect(f"Helm's notes on {distribution}", "a warning" if warns else "no warning", holds=warns)
    server.turn_service_lb_off()


def check_service_without_class(server: Server, checks: Checks) -> None:
    """The Service of 0.10.0 has no class. No upgrade may delete or replace it."""
    use_chart_without_class(server, _VALUE)
    await_address(server)
    identity = ("get", _SERVICE, "--output=jsonpath={.metadata.uid} {.spec.loadBalancerClass}")
    before = server.kubectl(*identity)

    server.helm(*_UPGRADE, _VALUE)
    forgetful = (*_UPGRADE, "--set=speaker.logLevel=debug")
    checks.expect_refusal("An upgrade without the values", "would delete", *forgetful)
    with contextlib.suppress(ChaosError):
        # Kubernetes refuses the class, which is the default here.
        apply_rendered_service(server)
    apply_rendered_service(server, "--set=apiServer.ownClass=false")
    stays = server.kubectl(*identity) == before
    checks.expect("The Service without a class", "it stays" if stays else "it has changed", holds=stays)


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

    server.helm(*_SET_ADDRESS)
    await_address(server)
    checks.expect_answers("The Service is replaced by one with the class", _OPEN)


def play() -> list[str]:
    """Make all checks, each of which begins where the last one ended. Returns the failed ones."""
    with running_server() as server:
        checks = Checks(server)
        check_beforehand(server, checks)
        with server.running_controller():
            for distribution in ("k3s", "rke2"):
                check_one_value(server, checks, distribution)
            check_service_without_class(server, checks)
            check_way_back_in(server, checks)
    return checks.failed


def provide_programs() -> None:
    """Find, install or build the programs. The namespaces have no network for that."""
    for name in ("etcd", "kube-apiserver", "kube-controller-manager"):
        program(name)
    provide_kubeadm()
    released.sources(released.V0_10_0)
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
