"""The speaker's options reach its parts."""

from unittest.mock import Mock

import pytest

from speaker import main
from speaker.options import DEFAULT_GRACE_S, SpeakerOptions
from tests.unit.speaker.states import Process


@pytest.mark.parametrize(
    ("options", "expected"),
    [({}, (DEFAULT_GRACE_S, True)), ({"connection_grace_s": 30, "reset_idle_clients": False}, (30, False))],
)
async def test_the_relay_gets_the_grace_period_and_the_choice_for_idle_clients(
    options, expected, monkeypatch
):
    relay = Mock(wraps=main.Relay)
    monkeypatch.setattr(main, "Relay", relay)
    main.Speaker(SpeakerOptions(node_name="n1", **options), Process())
    assert (relay.call_args.kwargs["grace_s"], relay.call_args.kwargs["idle_clients"]) == expected
