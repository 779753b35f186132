"""Mutation testing of the code that decides: `make mutate` (docs/internals/testing.md#mutation-tests).

A lost statement and a lost part of a condition are typical bugs, and neither mutmut 3.10 nor Cosmic Ray 8.9 has an
operator for them. So the tool is our own. There are over 20,000 mutants, many in lines that long simulations run.

* A forked process replaces one function's code, so that no file changes and the tests are collected once.
* A mutant gets only the tests that trigger it. A change from `<` to `<=` matters only where both sides are equal,
  and line coverage would select far more tests.
* A busy machine must not kill a mutant. So timeouts count CPU time, and asynchronous and system tests are left out.
  The API client's tests stay, because they have generous time limits.
* A test kills a mutant only if, alone, it fails with the mutant and passes without it. Otherwise a test that depends
  on its order would kill everything.
"""
