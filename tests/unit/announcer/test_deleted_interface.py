"""An interface may be deleted before the responder has read the kernel's notice of that."""

import errno
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from announcer.layer2.process import loop


@pytest.mark.parametrize(("index", "reported"), [(1, True), (2**31 - 1, False)])
def test_a_socket_that_cannot_be_opened_is_reported_only_if_its_interface_exists(
    monkeypatch, index, reported
):
    monkeypatch.setattr(loop, "open_socket", Mock(side_effect=OSError(errno.ENODEV, "No such device")))
    shell = Mock()
    assert not loop._Loop._open_socket(shell, SimpleNamespace(index=index, name="br0"))
    assert shell._report_failure.called == reported
