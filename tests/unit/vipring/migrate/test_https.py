"""A move keeps MetalLB's port for metrics by HTTPS."""

from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.daemon.flags import controller_parser, parse_process
from vipring.daemon.secureflags import SecureOptions
from vipring.kube.objects import of_kind
from vipring.migrate.workloads import Workload, convert_and_note

(CONTROLLER,) = map(Workload, of_kind(SHIPPED, "Deployment").values())
CERTIFICATE = {"name": "metrics-certs", "secret": {"secretName": "mine"}}


def controller(minor):
    old = Paper(Installation(minor)).controller
    old.container["args"].append("--tls-min-version=VersionTLS12")
    return old


def move(old):
    """The new controller, what its process makes of it, and the notes. Asserts that a second move changes nothing."""
    notes = []
    new = convert_and_note(old, CONTROLLER, None, notes)
    assert convert_and_note(new, CONTROLLER, None, []) == new
    variables = {name: each.get("value", "") for name, each in new.env.items()}
    return new, parse_process(controller_parser(), new.container["args"][1:], variables), " ".join(notes)


def test_0_16_keeps_its_port_and_its_certificate():
    old = controller(16)
    old.container["args"].append("--metrics-cert-dir=/etc/metrics")
    old.container["volumeMounts"].append({"name": "metrics-certs", "mountPath": "/etc/metrics"})
    old.pod["volumes"].append(CERTIFICATE)
    new, options, notes = move(old)
    assert options.secure == SecureOptions(port=9120, cert_dir="/etc/metrics", min_version="VersionTLS12")
    assert (new.port, new.secure_port, new.pod["volumes"]) == (7472, 9120, [CERTIFICATE])
    assert "metrics stay on HTTPS port 9120" in notes
    assert not options.open_metrics
    assert "VIPRING_POD_UID" in new.env


def test_metrics_stay_open_only_if_they_were():
    old = controller(14)
    _, options, notes = move(old)
    assert options.open_metrics
    assert "until you remove the flag --plain-metrics" in notes
    old.container["args"].append("--host=localhost")
    _, options, _ = move(old)
    assert not options.open_metrics


def test_an_earlier_version_has_the_port_only_if_it_had_the_proxy():
    old = controller(14)
    new, options, _ = move(old)
    assert (options.secure, options.without_effect, new.secure_port) == (None, (), 0)
    proxy = {"name": "kube-rbac-proxy", "ports": [{"name": "metricshttps", "containerPort": 9121}]}
    old.pod["containers"].append(proxy)
    new, options, _ = move(old)
    assert (options.secure.port, new.secure_port, len(new.pod["containers"])) == (9121, 9121, 1)


def test_a_custom_port_stays_plain_and_a_note_says_so():
    old = controller(16)
    old.container["args"][0] = "--port=9999"
    old.container["ports"][0]["containerPort"] = 9999
    notes = []
    new = convert_and_note(old, CONTROLLER, None, notes)
    assert (new.port, new.secure_port) == (9999, 0)
    assert "monitors of the port metricshttps lose their targets" in " ".join(notes)
