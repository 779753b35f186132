"""A lack of memory in the fork that runs libnftables is a shortage, and no refusal of the rules."""

import pytest

from announcer.relay.kernel import nftables


@pytest.mark.parametrize(
    "error", [MemoryError(), OSError("libnftables.so.1: failed to map segment from shared object")]
)
def test_a_library_that_cannot_be_loaded_for_lack_of_memory_is_a_shortage(error, monkeypatch):
    def load(_):
        raise error

    monkeypatch.setattr(nftables.ctypes, "CDLL", load)
    with pytest.raises(nftables.shortages.ShortageError, match="no memory is free"):
        nftables.run_script("")
