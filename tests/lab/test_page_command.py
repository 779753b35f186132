"""Who may read `vipring ui`, how it ends, and that `vipring lab` prints the address of a page that answers."""

import os
import signal
import subprocess

import httpx2
import pytest

from tests import clusters
from tests.lab.support.page_process import overview, running
from vipring.health import bundle
from vipring.kube import bundlefile

NOBODY = 65534


def test_ctrl_c_ends_the_command_quietly(tmp_path):
    bundlefile.write(tmp_path / "bundle", bundle.Bundle(snapshot=clusters.snapshot()))
    with running("ui", "--port", "0", "--from", str(tmp_path / "bundle")) as (process, url):
        assert overview(url)["verdict"] == "well"
        process.send_signal(signal.SIGINT)
        assert process.communicate() == ("", "vipring: the page is served until Ctrl-C\n")
        assert process.returncode == 0


@pytest.mark.root
def test_what_another_user_sees_of_the_browsers_arguments_opens_nothing(tmp_path, monkeypatch):
    os.mkfifo(tmp_path / "arguments")
    monkeypatch.setenv("BROWSER", f"sh -c 'echo \"$0\" > {tmp_path / 'arguments'}' %s")
    with running("ui", "--port", "0", "--from", "example", "--open") as (_, url):
        opened = (tmp_path / "arguments").read_text().strip()
        assert opened != url
        curl = ["curl", "--silent", "--noproxy", "*", "--write-out", "%{http_code}", opened]
        stranger = subprocess.run(curl, user=NOBODY, capture_output=True, text=True, check=True)
        assert stranger.stdout.endswith("403")
        answer = httpx2.get(opened, trust_env=False, follow_redirects=True)
        assert (answer.status_code, answer.url) == (200, url)
        assert httpx2.get(opened, trust_env=False).status_code == 403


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
