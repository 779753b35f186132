"""Runs make once for each argument, goes on after a failure, and ends with a table. `make test-all` runs it.

    python -m tools.run_parts test-claims "test-kube SLOW=all"

The exit status is 1 if a part has failed, and 130 after Ctrl-C. It needs only the standard library.
"""

import shlex
import subprocess
import sys
import time
from collections.abc import Sequence


def main(parts: Sequence[str]) -> int:
    """Run the parts in order, print the table, and return the exit status."""
    if not parts:
        print('name at least one part, such as "test-kube SLOW=all"', file=sys.stderr)
        return 2
    rows = [("not run", "")] * len(parts)
    status = 0
    try:
        for number, part in enumerate(parts):
            print(f"== part {number + 1} of {len(parts)}: make {part}", flush=True)
            began = time.monotonic()
            rows[number] = ("stopped", "")
            failed = subprocess.call(["make", "--no-print-directory", *shlex.split(part)]) != 0
            rows[number] = ("FAILED" if failed else "passed", f"{time.monotonic() - began:.0f} s")
            status |= failed
    except KeyboardInterrupt:
        status = 130
    print(f"\n{'result':8}{'time':>8}  part")
    for part, (result, seconds) in zip(parts, rows, strict=True):
        print(f"{result:8}{seconds:>8}  make {part}")
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
