"""Every transition that a claim can make, with its possible reasons.

`ClaimMachine.set_state` is the only method that changes a state, and it asserts that the change is listed here.
announcer/layer2/claims/states.py explains each state and reason.

A claim may have to probe again during a handover, for example after a process stall. It still remembers which member
is to take over. So ASKING (probing) and HELD (standby) also have the transitions that resume or end a handover.
"""

from collections.abc import Mapping
from typing import Final

from announcer.layer2.claims.states import Reason, State

TRANSITIONS: Final[Mapping[State, Mapping[State, tuple[Reason, ...]]]] = {
    State.IDLE: {
        State.ASKING: (Reason.WANTED, Reason.LINK_DOWN),
    },
    State.ASKING: {
        State.ASKING: (Reason.WANTED, Reason.FENCED, Reason.LINK_DOWN, Reason.LINK_NOT_PROVEN),
        State.ANNOUNCING: (Reason.SILENCE, Reason.ALONE, Reason.LINK_NOT_PROVEN, Reason.TOLD_TO),
        State.HELD: (Reason.HOLDER_ANSWERS, Reason.OTHER_ASKS, Reason.OTHER_ANNOUNCES),
        State.CONFLICTED: (Reason.STRANGER_ANSWERS,),
        State.HANDING_OVER: (Reason.NOT_OURS,),
        State.IDLE: (Reason.NOT_OURS, Reason.TAKEN_OVER, Reason.SUCCESSOR_UNHEARD),
    },
    State.HELD: {
        State.ASKING: (Reason.WANTED, Reason.HOLDER_SILENT, Reason.FENCED, Reason.LINK_DOWN),
        State.ANNOUNCING: (Reason.TOLD_TO,),
        State.HELD: (Reason.OTHER_ANNOUNCES,),
        State.HANDING_OVER: (Reason.NOT_OURS,),
        State.IDLE: (Reason.NOT_OURS, Reason.TAKEN_OVER, Reason.SUCCESSOR_UNHEARD),
    },
    State.CONFLICTED: {
        State.ASKING: (Reason.WANTED, Reason.FENCED, Reason.LINK_DOWN),
        State.ANNOUNCING: (Reason.TOLD_TO,),
        State.HELD: (Reason.HOLDER_ANSWERS, Reason.OTHER_ANNOUNCES),
        State.CONFLICTED: (Reason.STRANGER_ANSWERS,),
        State.IDLE: (Reason.NOT_OURS,),
    },
    State.ANNOUNCING: {
        State.ASKING: (Reason.FENCED, Reason.LINK_DOWN, Reason.LINK_NOT_PROVEN),
        State.HELD: (Reason.OTHER_ANNOUNCES,),
        State.HANDING_OVER: (Reason.NOT_OURS,),
        State.IDLE: (Reason.NOT_OURS,),
    },
    State.HANDING_OVER: {
        State.ASKING: (Reason.FENCED, Reason.LINK_DOWN, Reason.LINK_NOT_PROVEN),
        State.ANNOUNCING: (Reason.WANTED,),
        State.HANDING_OVER: (Reason.NOT_OURS,),
        State.IDLE: (
            Reason.NOT_OURS,
            Reason.TAKEN_OVER,
            Reason.NOT_TAKEN,
            Reason.SUCCESSOR_UNHEARD,
            # The next three reasons normally restart probing, but end the claim if the speaker is shutting down.
            Reason.FENCED,
            Reason.LINK_DOWN,
            Reason.LINK_NOT_PROVEN,
        ),
    },
}
"""The current state -> the next state -> the reasons for that transition."""
