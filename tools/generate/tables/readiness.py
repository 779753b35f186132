"""The tables in docs/reference/http.md of the reasons why a process is not ready."""

import ast
from enum import StrEnum
from pathlib import Path
from typing import Final

from controller.status import Unready as ControllerUnready
from reporter.status import Unready as ReporterUnready
from speaker.readiness import SENTENCES
from speaker.status import Unready as SpeakerUnready
from tools.generate import source
from tools.generate.chart import SourceError
from tools.generate.tables import table

_MESSAGES: Final[dict[str, type[StrEnum]]] = {"controller": ControllerUnready, "reporter": ReporterUnready}
TABLES: Final = ("speaker", *_MESSAGES)


def text(process: str) -> str:
    """Return the table of the `speaker`, the `controller` or the `reporter`."""
    if process == "speaker":
        coded = (
            (_shown(SENTENCES[code]), f"`{code}`", action)
            for code, action in source.explained(SpeakerUnready)
        )
        return table(("Speaker's message", "Code", "Action"), coded)
    _refuse_other_messages(Path(process, "main.py"))
    rows = ((_shown(message), action) for message, action in source.explained(_MESSAGES[process]))
    return table((f"{process.title()}'s message", "Action"), rows)


def _shown(message: str) -> str:
    return f"`{message.replace('{}', '…')}`"


def _refuse_other_messages(main: Path) -> None:
    """Raise SourceError if the method `ready` in this file returns a message that is no member of `Unready`."""
    for path, node in source.nodes():
        if path == main and isinstance(node, ast.FunctionDef) and node.name == "ready":
            for part in ast.walk(node):
                if isinstance(part, ast.Return) and not ast.unparse(part).startswith(
                    ("return None", "return Unready.")
                ):
                    raise SourceError(f"{path}:{part.lineno}: define this message in Unready")
