"""Lets today's tests import the relay of a release whose modules have moved since."""

import runpy
import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType

# In a release's tree `tests` is a link to today's, and an import would find the release's own table.
_TABLES = Path(__file__).resolve().parents[3] / "_vipring_aliases" / "tables.py"


def add_todays_names(tree: Path) -> None:
    """Apply the aliases in reverse, for each module of the relay that `tree` has under its old name."""
    for old, new in runpy.run_path(str(_TABLES))["MODULES"].items():
        if ".relay." in old and (tree / f"{old.replace('.', '/')}.py").exists():
            package, _, name = new.rpartition(".")
            sys.modules[new] = import_module(old)
            setattr(sys.modules.setdefault(package, ModuleType(package)), name, sys.modules[new])
