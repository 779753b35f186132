"""Rewrites each generated file that is stale, and prints its name."""

import sys

from tools.generate.chart import SourceError
from tools.generate.files import ROOT, write_stale

if __name__ == "__main__":
    try:
        for name in write_stale(ROOT):
            print(f"wrote {name}")
    except SourceError as error:
        sys.exit(str(error))
