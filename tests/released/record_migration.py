"""Records what a release's `vipring migrate` leaves in a cluster: `python -m tests.released.record_migration COMMIT`.

The release's own planner moves a made-up MetalLB 0.16 with frr-k8s, which Helm has installed. The file is
`stored/migration-COMMIT.json`, which test_migration.py opens. It lacks the live CRDs, which are large.
"""

import json
import subprocess
import sys

from chaos import released
from tests.released.storedfiles import write_objects

MIGRATE = """
import json
from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import Paper

paper = Paper(Installation(16, helm=True, mode="frr-k8s"))
paper.add("ServiceL2Status", "l2-of-metallb")
move = paper.forward()
assert not move.refusals, move.refusals
print(json.dumps(list(paper.take(move.actions).objects.values())))
"""


def record(commit: str) -> None:
    output = subprocess.check_output([sys.executable, "-c", MIGRATE], cwd=released.sources(commit))
    trees = [tree for tree in json.loads(output) if tree["kind"] != "CustomResourceDefinition"]
    write_objects(f"migration-{commit}", trees)


if __name__ == "__main__":
    record(sys.argv[1])
