"""A download counts as broken if its server ends it early."""

import socket
import subprocess
import sys

import pytest

from chaos.instruments import timed_downloads


@pytest.mark.system
def test_a_download_that_the_server_ends_is_broken(tmp_path):
    record = tmp_path / "record"
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        words = "127.0.0.1", str(server.getsockname()[1]), "--ports", "0", "1", "--out", str(record)
        with subprocess.Popen([sys.executable, "-I", "-S", timed_downloads.__file__, *words]) as client:
            try:
                with server.accept()[0] as connection:
                    connection.sendall(bytes(1000))
            finally:
                server.close()
                client.terminate()
    lines = record.read_text().splitlines()
    assert any("closed by the server" in line for line in lines)
    assert timed_downloads.OK not in lines
