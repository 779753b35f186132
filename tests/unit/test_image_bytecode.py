"""What the image's bytecode leaves out, and what it keeps."""

import dataclasses
from importlib.machinery import SourcelessFileLoader
from types import ModuleType

import pytest

from tools.image_bytecode import compiled

SOURCE = b'''"""A module."""
from __future__ import division
import dataclasses, functools
LIMIT: int = 3

@dataclasses.dataclass
class Pool:
    """A class."""
    size: int

    @property
    def empty(self) -> bool: ...

@functools.singledispatch
def kind(value): ...

@kind.register
def _(value: int):
    return "number"

def only_a_docstring():
    """Nothing else."""

def check(value: int, *more: int, key: int = 0) -> None:
    """A function."""
    assert value
'''


def load(tmp_path, name):
    file = tmp_path / "some.pyc"
    file.write_bytes(compiled(f"/venv/lib/python3.15/site-packages/{name}", SOURCE))
    module = ModuleType("builtins")
    SourcelessFileLoader(module.__name__, str(file)).exec_module(module)
    return module


@pytest.mark.parametrize("name", ["anyio/abc.py", "speaker/main.py", "vipring/daemon/entry.py"])
def test_a_module_loses_only_what_nothing_reads(tmp_path, name):
    module = load(tmp_path, name)
    assert (module.__doc__, module.check.__doc__, module.check.__annotations__) == (None, None, {})
    assert [field.name for field in dataclasses.fields(module.Pool)] == ["size"]
    assert (module.LIMIT, module.__annotations__, module.Pool.empty.fget.__annotations__) == (3, {}, {})
    assert module.kind(1) == "number"
    with pytest.raises(AssertionError) as raised:
        module.check(0)
    assert raised.traceback[-1].lineno + 1 == len(SOURCE.splitlines())


@pytest.mark.parametrize("name", ["vipring/cli.py", "typer/main.py"])
def test_a_module_that_is_inspected_stays_whole(tmp_path, name):
    module = load(tmp_path, name)
    assert (module.Pool.__doc__, module.check.__annotations__["value"]) == ("A class.", int)
