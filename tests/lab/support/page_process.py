"""Runs a command that serves the web page, and reads the page's overview."""

import subprocess
import sys
from contextlib import contextmanager

import httpx2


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
