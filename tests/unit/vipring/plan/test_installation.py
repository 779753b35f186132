"""What the pods of a running vipring tell of its configuration."""

from cluster.objects import Container, ObjectMeta, Pod, PodSpec, PodStatus, Variable
from vipring.plan.installation import Installed, installed


def pod(name, *words, namespace="lb", phase="Running", env=None):
    return Pod(
        metadata=ObjectMeta(name=name, namespace=namespace),
        spec=PodSpec(
            containers=[Container("proxy", args=["x"]), Container("any", args=list(words), env=env)]
        ),
        status=PodStatus(phase=phase),
    )


def test_pods_tell_which_config_map_they_read():
    assert installed([]) == installed([pod("metallb", "--port=7472", "--config=a")]) == Installed()
    assert installed([pod("c", "controller")]) == Installed("lb", "lb", "config")
    flags = ("--config", "pools", "--namespace=net")
    assert installed([pod("c", "controller", *flags), pod("s", "speaker", *flags)]) == Installed(
        "lb", "net", "pools"
    )


def test_the_namespace_can_come_from_a_variable():
    named = pod("c", "controller", env=[Variable("METALLB_NAMESPACE", "net")])
    assert installed([named]).config_namespace == "net"
    assert installed([pod("c", "controller", "--namespace=$(POD_NAMESPACE)")]).config_namespace == "lb"


def test_parts_that_read_different_config_maps_are_named():
    speakers = [pod("s1", "speaker"), pod("s0", "speaker", "--config=old", phase="Failed")]
    assert installed([*speakers, pod("z", "controller")]).error is None
    found = installed([*speakers, pod("z", "controller", "--config=pools")])
    assert (found.config_namespace, found.config_name) == ("lb", "pools"), "the controller's"
    assert found.error == (
        "pod z reads ConfigMap lb/pools, pod s1 reads lb/config: "
        "controller and speakers need the same --config and --namespace"
    )
