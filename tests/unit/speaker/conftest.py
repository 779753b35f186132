"""Stand-ins for the probes of speaker/boot."""

from types import SimpleNamespace

import pytest

from speaker.boot import serviceproxy, shell


@pytest.fixture
def no_packets(monkeypatch):
    """No probe leaves the machine or is answered, and the machine's kernel gets no mark."""
    silent = SimpleNamespace(send=lambda _: None, receive=list, close=lambda: None)
    monkeypatch.setattr(shell, "ProbeSocket", lambda _: silent)
    monkeypatch.setattr(shell, "mark_started", lambda: None)
    monkeypatch.delenv(serviceproxy.VARIABLE, raising=False)


@pytest.fixture
def cluster_ip(monkeypatch, no_packets):
    """The SYNs to the API server's ClusterIP, and the answers that wait."""
    wire = SimpleNamespace(sent=[], answers=[])
    socket = SimpleNamespace(send=wire.sent.append, receive=lambda: wire.answers, close=lambda: None)
    monkeypatch.setattr(serviceproxy, "ProbeSocket", lambda *_, **__: socket)
    monkeypatch.setenv(serviceproxy.VARIABLE, "198.19.128.1")
    return wire
