"""How `vipring ui` ends, and that `vipring lab` prints the address of a page that answers."""

from __future__ import annotations

import signal

import httpx2
import pytest

from tests import clusters
from tests.lab.support.page_process import overview, running
from vipring.health import bundle
from vipring.kube import bundlefile


def test_ctrl_c_ends_the_command_quietly(tmp_path):
    bundlefile.write(tmp_path / "bundle", bundle.Bundle(snapshot=clusters.snapshot()))
    with running("ui", "--port", "0", "--from", str(tmp_path / "bundle")) as (process, url):
        assert overview(url)["verdict"] == "well"
        process.send_signal(signal.SIGINT)
        assert process.communicate() == ("", "vipring: the page is served until Ctrl-C\n")
        assert process.returncode == 0


@pytest.mark.slow(seconds=15)
@pytest.mark.timeout(180)
def test_the_lab_serves_its_page_until_it_ends():
    with running("lab", "--nodes", "1") as (process, url):
        assert [speaker["node"] for speaker in overview(url)["speakers"]] == ["n1"]
        process.terminate()
        process.communicate()
        assert process.returncode == 0
        with pytest.raises(httpx2.ConnectError):
            httpx2.get(url, trust_env=False)
