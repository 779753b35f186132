"""Measures several subjects at the same time, so that the machine's load is the same for all."""

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from multiprocessing import Manager
from threading import Barrier, Lock
from typing import NamedTuple

from bench.yard import PATIENCE_S
from chaos.lab import kernel, sysctls


class Turns(NamedTuple):
    """What the subjects share."""

    lock: Lock
    barrier: Barrier

    @contextmanager
    def starting(self) -> Iterator[None]:
        """Start one subject at a time, because 15 starting speakers starve each other on two cores.

        Then wait for all.
        """
        try:
            with self.lock:
                yield
        finally:
            # After a failure too, so that the others do not hide it behind a timeout.
            self.barrier.wait()


def side_by_side[T](measures: Sequence[Callable[[Turns], T]]) -> list[T]:
    """Call each function in a process and a network namespace of its own."""
    with Manager() as manager, ProcessPoolExecutor(len(measures)) as pool:
        turns = Turns(manager.Lock(), manager.Barrier(len(measures), timeout=5 * PATIENCE_S))
        return list(pool.map(_apart, measures, [turns] * len(measures)))


def _apart[T](measure: Callable[[Turns], T], turns: Turns) -> T:
    kernel.unshare(kernel.CLONE_NEWNET)
    sysctls.reset()
    return measure(turns)
