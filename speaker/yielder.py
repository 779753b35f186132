"""The interface between the main loop and the parts that give up this node's addresses, each for one `YieldCause`."""

from abc import ABC, abstractmethod


class Yielder(ABC):
    """Leaves addresses to other nodes by `SpeakerRing.give_up` while its cause lasts, and then takes them back."""

    @abstractmethod
    def update(self, now: float, *, tick: bool) -> None:
        """Bring the ring's metadata up to date. The main loop calls it before each batch of decisions.

        `now` is monotonic seconds. `tick` is true for the main loop's periodic call.
        """
