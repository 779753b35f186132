"""`vipring manifests` over a running controller."""

import pytest

from tests.unit.vipring.query import test_installation
from tests.unit.vipring.query.test_installation import of_manifests, pod

server, cluster = test_installation.server, test_installation.cluster


@pytest.mark.system
@pytest.mark.parametrize(("flags", "recreates"), [([], True), (["--require-lease"], False)])
def test_a_controller_without_the_lease_has_to_end_first(cluster, flags, recreates):
    cluster.add("edge", pod("c", of_manifests("controller"), "controller", args=["controller", *flags]))
    done = cluster.run("manifests", "-n", "edge")
    assert (done.exit_code, "type: Recreate" in done.stdout) == (0, recreates)
