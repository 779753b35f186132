"""How `vipring ui` ends, and that `vipring lab` prints the address of a page that answers."""

from __future__ import annotations

import signal
import subprocess
import sys
from contextlib import contextmanager

import httpx2
import pytest

from tests import clusters
from vipring.health import bundle


@contextmanager
def running(*arguments):
    """A command, and the first address of a page that it prints."""
    with subprocess.Popen(
        [sys.executable, "-m", "vipring", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            url = next((line.split()[0] for line in process.stdout if line.startswith("http://")), None)
            assert url, process.stderr.read()
            yield process, url
        finally:
            process.terminate()


def overview(url):
    while not (entry := httpx2.get(f"{url}news", trust_env=False).json()["entries"].get("overview")):
        pass  # each request waits for news
    return entry["document"]


def test_ctrl_c_ends_the_command_quietly(tmp_path):
    bundle.write(tmp_path / "bundle", bundle.Bundle(snapshot=clusters.snapshot()))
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
