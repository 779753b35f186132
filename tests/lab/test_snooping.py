"""The real responder process behind a Linux bridge that snoops MLD and forgets a group within seconds."""

import pytest

from tests.lab.support.responder import snooping_hosts
from tests.lab.support.responder.responder_runs import play


@pytest.mark.parametrize("version", ["1", "2"])
def test_the_bridge_keeps_every_group_while_its_address_is_announced(version: str) -> None:
    assert play(version, snooping_hosts) == {"counts": [len(snooping_hosts.ADDRESSES)]}
