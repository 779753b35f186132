"""Lets today's tests use the relay of a release, although modules have moved and methods were renamed since."""

import runpy
import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType

# In a release's tree `tests` is a link to today's, and an import would find the release's own table.
_TABLES = Path(__file__).resolve().parents[3] / "_vipring_aliases" / "tables.py"

# Module, class, the release's name of the method, and today's.
_RENAMED_METHODS = (
    ("cluster.config.sources", "Sources", "verdict", "validate_resources"),
    ("speaker.relay.core", "RelayCore", "decided", "apply_decisions"),
)


def add_todays_names(tree: Path) -> None:
    """Add today's names of modules and methods to the release in `tree`."""
    _add_module_names(tree)
    _add_method_names()


def _add_module_names(tree: Path) -> None:
    """Apply the aliases in reverse, for each module of the relay that `tree` has under its old name."""
    for old, new in runpy.run_path(str(_TABLES))["MODULES"].items():
        if ".relay." in old and (tree / f"{old.replace('.', '/')}.py").exists():
            package, _, name = new.rpartition(".")
            sys.modules[new] = import_module(old)
            setattr(sys.modules.setdefault(package, ModuleType(package)), name, sys.modules[new])


def _add_method_names() -> None:
    for module, name, old, new in _RENAMED_METHODS:
        owner = getattr(import_module(module), name)
        if not hasattr(owner, new):
            setattr(owner, new, getattr(owner, old))
