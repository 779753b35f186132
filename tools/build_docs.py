"""Builds the manual as a site with Zensical, into build/docs/site. `make docs` runs it.

The pages are copied in the repository's layout, so the same relative links work in a checkout, on GitHub and on
the site. A broken link or anchor fails the build.

Material for MkDocs, by Zensical's makers, is not used because it reaches its end of life in May 2027.
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Final

from tools.build_image import ROOT, BuildError, cache

SOURCES: Final = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "docs", "manifests")
"""The pages, and the files that they link to."""
MERMAID: Final = "@mermaid-js/tiny@12.4.0"
"""Draws the diagrams. The theme would load it from a CDN, unless the page has it already."""
MERMAID_SHA256: Final = "3cdf7c097d6c27ff134023e2ee41289663f35382a1b5591295d82df43bcce97b"
_MERMAID_FILES: Final = ("dist/mermaid.tiny.js", "LICENSE", "THIRD_PARTY_NOTICES")
_LIST_ITEM: Final = re.compile(r"^(\d\. |\* ).*\n(?:\n* +\S.*\n)*", re.MULTILINE)


def npm_package(name: str, sha256: str) -> Path:
    """The archive of NAME@VERSION, which is fetched once and kept in the cache. Raises BuildError."""
    kept = cache() / f"{name.rpartition('@')[0].lstrip('@').replace('/', '-')}-{sha256[:12]}.tgz"
    if kept.exists():
        return kept
    if not shutil.which("npm"):
        raise BuildError(f"npm is missing, which fetches {name}; install it with: apt-get install npm")
    kept.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=kept.parent) as work:
        command = ["npm", "pack", "--ignore-scripts", name]
        done = subprocess.run(command, cwd=work, capture_output=True, text=True, check=False)
        if done.returncode:
            raise BuildError(f"npm cannot fetch {name}: {done.stderr.strip()}")
        (fetched,) = Path(work).iterdir()
        if hashlib.sha256(fetched.read_bytes()).hexdigest() != sha256:
            raise BuildError(f"{name} has another checksum than {sha256}")
        fetched.replace(kept)
    return kept


def _indented(item: re.Match[str]) -> str:
    """Unlike GitHub, Zensical needs four spaces before an item's further blocks, and an empty line after them."""
    if "\n\n" not in item[0]:
        return item[0]
    return item[0].replace("\n ", "\n " + " " * (4 - len(item[1]))) + "\n"


def prepare(work: Path) -> None:
    """Write the configuration and the folder `source` into a new directory."""
    source = work / "source"
    source.mkdir(parents=True)
    shutil.copy(ROOT / "zensical.toml", work)
    for name in SOURCES:
        (shutil.copytree if (ROOT / name).is_dir() else shutil.copy)(ROOT / name, source / name)
    mermaid = source / "mermaid"
    mermaid.mkdir()
    with tarfile.open(npm_package(MERMAID, MERMAID_SHA256)) as package:
        for name in _MERMAID_FILES:
            member = package.extractfile(f"package/{name}")
            assert member is not None
            (mermaid / Path(name).name).write_bytes(member.read())
    for page in source.rglob("*.md"):
        text = _LIST_ITEM.sub(_indented, page.read_text(encoding="utf-8"))
        # The script has 3 MB, so only pages with a diagram load it.
        if "\n```mermaid\n" in text:
            script = os.path.relpath(mermaid / "mermaid.tiny.js", page.parent)
            text += f'\n<script src="{script}"></script>\n'
        page.write_text(text, encoding="utf-8")


def render(work: Path) -> Path:
    """Build a prepared directory, and return the site's folder. Raises BuildError with Zensical's warnings."""
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    done = subprocess.run(command, cwd=work, capture_output=True, text=True, check=False)
    if done.returncode:
        raise BuildError(f"Zensical has failed:\n{done.stdout}{done.stderr}")
    return work / "site"


def main() -> None:
    """Replace build/docs."""
    work = ROOT / "build" / "docs"
    shutil.rmtree(work, ignore_errors=True)
    try:
        prepare(work)
        site = render(work).relative_to(ROOT)
    except BuildError as error:
        sys.exit(f"docs: {error}")
    print(f"docs: read it with: python3 -m http.server --bind 127.0.0.1 --directory {site}")


if __name__ == "__main__":
    main()
