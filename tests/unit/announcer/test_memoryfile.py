"""Files in memory, also on a Python without os.memfd_create."""

import os
from pathlib import Path

import pytest

from announcer.memoryfile import memory_file


@pytest.fixture(autouse=True, params=["as built", "without memfd_create"])
def _python(request, monkeypatch):
    if request.param != "as built":
        monkeypatch.delattr(os, "memfd_create", raising=False)


def test_the_content_can_be_read_by_its_path_and_no_child_inherits_it():
    with memory_file("test", b"content") as file:
        assert Path(f"/proc/self/fd/{file.fileno()}").read_bytes() == b"content"
        assert not os.get_inheritable(file.fileno())


def test_a_refusal_of_the_kernel_is_an_os_error():
    with pytest.raises(OSError, match="Invalid argument"):
        memory_file("x" * 300, b"")
