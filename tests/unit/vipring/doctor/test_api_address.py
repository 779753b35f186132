"""`doctor --api-address`, from the command line to its finding."""

import pytest
from typer.testing import CliRunner

from tests.clusterapi import served
from tests.unit.vipring.forecast.world import World
from vipring.cli import app

pytestmark = pytest.mark.system


@pytest.mark.parametrize(("address", "certified"), [("198.18.1.9", False), ("127.0.0.1", True)])
def test_a_planned_address_that_the_servers_certificate_lacks_is_reported(tmp_path, address, certified):
    world = World()
    with served(world.cluster, tmp_path) as api:
        world.serve_by(api)
        api.documents["version"] = {"gitVersion": "v1.35.0"}
        api.refused["kubeadm-config"] = 404
        words = ["doctor", "--json", f"--kubeconfig={api.kubeconfig}", f"--api-address={address}"]
        done = CliRunner().invoke(app, words, catch_exceptions=False)
    assert ("ApiAddressNotCertified" not in done.stdout) is certified
