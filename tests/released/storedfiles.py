"""The files of `stored/`. Each is a JSON list of Kubernetes objects, and is named after a release's commit."""

import json
from pathlib import Path

STORED = Path(__file__).parent / "stored"


def write_objects(name: str, trees: list[dict]) -> None:
    """Write each object on one line."""
    lines = ",\n".join(json.dumps(tree, separators=(",", ":")) for tree in trees)
    (STORED / f"{name}.json").write_text(f"[\n{lines}\n]\n")


def read_objects(name: str) -> list[dict]:
    return json.loads((STORED / f"{name}.json").read_text())


def commits_with(prefix: str) -> list[str]:
    """The commits that have a file PREFIX-COMMIT.json."""
    return sorted(file.stem.removeprefix(f"{prefix}-") for file in STORED.glob(f"{prefix}-*.json"))
