"""Old import paths lead to today's modules, and the product uses none of them."""

import ast
import importlib
import subprocess
import sys
from operator import attrgetter

import pytest

from _vipring_aliases.tables import MODULES, NAMES
from tests.released.running import shape
from tests.released.source import ROOT, supported_names, trees


def exists(module):
    path = ROOT / module.replace(".", "/")
    return path.with_suffix(".py").exists() or (path / "__init__.py").exists()


def test_every_name_of_the_manual_can_be_imported():
    names = supported_names()
    assert ("gossip.shell", "Ring") in names
    assert [name for name in names if shape(*name) is None] == []


def test_a_moved_module_is_the_same_object_under_both_names():
    for old, new in MODULES.items():
        if not exists(old):
            module = importlib.import_module(old)
            assert module is importlib.import_module(new), old
            assert module.__spec__.name == new


def test_a_module_that_still_exists_forwards_the_names_that_have_left_it():
    for old in filter(exists, MODULES):
        module = importlib.import_module(old)
        new = importlib.import_module(MODULES[old])
        defined = [
            name for name, each in vars(new).items() if getattr(each, "__module__", "") == new.__name__
        ]
        public = [name for name in defined if not name.startswith("_")]
        assert public
        assert [name for name in public if getattr(module, name) is not getattr(new, name)] == []
        assert not hasattr(module, "no_such_name")


def test_a_renamed_name_is_found_in_its_old_module():
    for old, names in NAMES.items():
        for name, target in names.items():
            module, _, new = target.partition(":")
            found = attrgetter(name)(importlib.import_module(old))
            assert found is attrgetter(new)(importlib.import_module(module))


def test_an_unknown_module_is_still_not_found():
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("speaker.no_such_module")


@pytest.mark.parametrize(
    "statement",
    [
        "from announcer.layer2.told import Told",
        "from cluster import client; from cluster.client import ApiClient",
        "from cluster.troubles import Troubles",
        "from controller.leasing import NAME",
        "from election import everywhere",
        "from gossip.keyring import Keyring",
        "from speaker.decide import Decider",
        "from vipring.serve import *; Pages",
        "import vipring.flags; vipring.flags.parse_speaker",
    ],
)
def test_an_old_path_works_as_the_first_import_of_a_program(statement):
    subprocess.run([sys.executable, "-W", "error", "-c", statement], cwd=ROOT, check=True)


def test_the_resident_processes_do_not_load_the_tables():
    modules = (
        "vipring.daemon.entry, vipring.daemon.server, speaker.main, controller.main, announcer.bfd.shell"
    )
    program = f"import sys, {modules}; assert '_vipring_aliases.tables' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], cwd=ROOT, check=True)


def test_the_source_imports_by_todays_names():
    imports = [
        (node.module, alias.name)
        for package in trees().values()
        for tree in package
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    ]
    gone = {old for old in MODULES if not exists(old)}
    assert not [
        (module, name)
        for module, name in imports
        if module in gone or f"{module}.{name}" in gone or name in NAMES.get(module, ())
    ]
