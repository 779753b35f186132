"""The values file that the guide's reader keeps, for the runs of the guide's commands."""

from pathlib import Path
from typing import Final

import yaml

from chaos.lab.apiserver.patch import merge_patch

NAME: Final = "vipring-values.yaml"


def merge_values(directory: Path, text: str) -> None:
    """Merge a page's block of YAML into the directory's values file, which is created if it is missing."""
    file = directory / NAME
    present = yaml.safe_load(file.read_text(encoding="utf-8")) if file.exists() else {}
    file.write_text(yaml.safe_dump(merge_patch(present, yaml.safe_load(text))), encoding="utf-8")
