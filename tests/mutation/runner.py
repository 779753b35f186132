"""A pytest plugin that runs, for each mutant, the tests that trigger it. Each mutant gets a forked process."""

import itertools
import multiprocessing
import os
import resource
import signal
import sys
import time
from collections import Counter, defaultdict

import pytest

from tests.mutation import patching

MEMORY_BYTES = 3 << 30
BLOCKED_S = 900
BLOCKED_ON_LOOP_S = 15
API_CLIENT = "tests/unit/cluster/api/"


def _on_loop(item):
    return "anyio_backend" in item.fixturenames


def _is_steady(item):
    """Tests with sockets or an event loop can fail on a busy machine, which would count as a kill.

    Those of the API client are kept, because they use only loopback and have generous time limits.
    """
    return item.nodeid.startswith(API_CLIENT) or not (_on_loop(item) or item.get_closest_marker("system"))


class Runner:
    """`report` gets each mutant, and the test that has killed it or None. `budget_s` limits a mutant's CPU time."""

    def __init__(self, mutants, report, budget_s):
        self._mutants = mutants
        self._report = report
        self._budget_s = budget_s
        self._caches = []
        self._items = []
        self._seconds = {}
        self._hits = {}
        self._kills = defaultdict(Counter)
        self._passes = {}

    def pytest_runtestloop(self, session):
        if session.testsfailed:
            raise session.Interrupted("the tests could not be collected")
        self._items = [item for item in session.items if _is_steady(item)]
        self._caches = patching.caches(self._mutants)
        self._find_triggers()
        for _, group in itertools.groupby(self._mutants, lambda mutant: mutant.function):
            mutants = list(group)
            ranked = self._ranked({mutant.id for mutant in mutants})
            for mutant in mutants:
                killer = self._find_killer(mutant, [test for test in ranked if mutant.id in self._hits[test]])
                self._report(mutant, None if killer is None else self._items[killer].nodeid)
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call):
        """End the child at its first failure. Formatting a traceback would take longer than most tests."""
        if call.excinfo is not None:
            os._exit(1)

    @pytest.hookimpl(tryfirst=True)
    def pytest_timeout_set_timer(self):
        """Turn off pytest-timeout. It measures wall time, so on a busy machine it would kill harmless mutants."""
        return True

    def _find_triggers(self):
        print(f"running {len(self._items)} tests once, to find the mutants that each triggers", flush=True)
        while (first := len(self._hits)) < len(self._items):
            tests = range(first, len(self._items))
            for test, seconds, hits in self._run(tests, lambda: patching.record(self._mutants)):
                self._seconds[test] = seconds
                self._hits[test] = set(map(sys.intern, hits))
            if (failed := len(self._hits)) < len(self._items):
                self._leave_out(failed)

    def _leave_out(self, test):
        print(f"left out, because it does not pass without a mutant: {self._items[test].nodeid}", flush=True)
        self._hits[test] = set()

    def _ranked(self, ids):
        """The tests of one function. Quick ones come first, unless they repeat another's path through it."""
        paths = Counter()
        costs = {}
        for test in sorted(self._seconds, key=self._seconds.get):
            if path := frozenset(ids & self._hits[test]):
                paths[path] += 1
                costs[test] = self._seconds[test] * paths[path] ** 0.5
        return sorted(costs, key=costs.get)

    def _find_killer(self, mutant, tests):
        kills = self._kills[mutant.function]
        likely = sorted(
            (test for test in tests if kills[test]), key=lambda test: self._seconds[test] / kills[test]
        )
        chosen = []
        left_s = self._budget_s
        for test in dict.fromkeys([*tests[:3], *likely, *tests]):
            if self._seconds[test] <= left_s or not chosen:
                chosen.append(test)
                left_s -= self._seconds[test]
        while True:
            passed = list(self._run(chosen, lambda: patching.apply(mutant)))
            if len(passed) >= len(chosen):
                return None
            test, *chosen = chosen[len(passed) :]
            if test not in self._passes:
                self._passes[test] = bool(list(self._run([test], lambda: None)))
            if not self._passes[test]:
                self._leave_out(test)
            elif not list(self._run([test], lambda: patching.apply(mutant))):
                kills[test] += 1
                return test

    def _run(self, tests, prepare):
        """Run tests in a child until one fails. Yield the number, CPU time and triggers of each that passes."""
        if not tests:
            return
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=self._child, args=(tests, prepare, writer))
        child.start()
        writer.close()
        prepared = False
        try:
            prepared = reader.recv()
            while True:
                yield reader.recv()
        except EOFError:
            if not prepared:
                pytest.exit("a function's code could not be replaced", pytest.ExitCode.INTERNAL_ERROR)
        finally:
            reader.close()
            child.kill()
            child.join()

    def _child(self, tests, prepare, writer):
        hits = prepare()
        writer.send(obj=True)
        silent = os.open(os.devnull, os.O_WRONLY)
        os.dup2(silent, 1)
        os.dup2(silent, 2)
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        for test, following in itertools.pairwise([*tests, tests[-1]]):
            for cached in self._caches:
                cached.cache_clear()
            # These signals end an endless loop, and an endless wait.
            signal.setitimer(signal.ITIMER_PROF, 2 + 5 * self._seconds.get(test, 60))
            item = self._items[test]
            began = time.process_time()
            signal.alarm(BLOCKED_ON_LOOP_S if _on_loop(item) else BLOCKED_S)
            item.ihook.pytest_runtest_protocol(item=item, nextitem=self._items[following])
            writer.send((test, time.process_time() - began, hits))
            if hits:
                hits.clear()
        os._exit(0)
