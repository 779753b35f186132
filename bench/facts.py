"""Where results are kept, and which commit they belong to."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from chaos import revision

ROOT: Final = Path(__file__).parent.parent
RESULTS: Final = ROOT / "bench" / "results"
UNPUBLISHED: Final = ROOT / ".lab" / "results"
"""The suites keep their runs here, so that `--add` and `--again` can continue them. No page reads these."""


def commit() -> str:
    """The commit of this checkout. Call this before a long measurement, because the checkout may change meanwhile."""
    return revision.commit(ROOT)


def with_commit(commits: str, later: str) -> str:
    """Add a commit to those of earlier runs. They are separated by spaces, and each is named once."""
    return " ".join(dict.fromkeys([*commits.split(), later]))


def write(file: Path, measured: str, facts: Mapping[str, object]) -> None:
    """Write the facts of the commit `measured` as JSON."""
    file.write_text(json.dumps({"commit": measured, **facts}, indent=2) + "\n")
