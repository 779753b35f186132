"""The steps of a move as commands for a shell. Pure."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass, field
from pathlib import Path

from vipring.migrate.errors import MigrateError
from vipring.migrate.objects import Ref, Tree, ref_of
from vipring.migrate.steps import Action, Delete, End, Observed, Patch, Pods, Put, Ready
from vipring.migrate.workloads import Workload


@dataclass(slots=True)
class Script:
    """Writes commands. With a `directory` they read their objects from `files` there, else from here-documents."""

    kubeconfig: str | None = None
    directory: Path | None = None
    files: dict[Path, str] = field(default_factory=dict)

    def command(self, action: Action) -> str:
        """What does the same as the action. A command that waits has no time limit, and does not look at the ring."""
        match action:
            case Put(tree, new):
                return self._put(tree, "create" if new else "replace")
            case Patch(ref, body):
                return self._kubectl("patch", ref, "--type=merge", "-p", json.dumps(body))
            case Delete(ref, orphan, wait):
                flags = ["--cascade=orphan"] * orphan + ["--wait=false"] * (not wait)
                return self._kubectl("delete", ref, "--ignore-not-found", *flags)
            case Observed(ref, spared):
                seen = "eq .metadata.generation .status.observedGeneration"
                if not spared:
                    seen = f"and ({seen}) (ge .status.currentNumberScheduled .status.desiredNumberScheduled)"
                return _until(self._kubectl("get", ref, "-o", "go-template={{" + seen + "}}"), "true")
            case End(pods):
                return self._pods("delete", pods)
            case Ready(pods):
                ready = 'jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}'
                return _until(self._pods("get", pods, "-o", ready), "True")

    def _put(self, tree: Tree, verb: str) -> str:
        if self.directory is None:
            if tree["kind"] == "DaemonSet" and Workload(tree).setting(
                "ml-secret-key", "METALLB_ML_SECRET_KEY"
            ):
                raise MigrateError(
                    f"{ref_of(tree)} holds the ring's key, which would be printed: add --files DIR"
                )
            return f"{self._line(verb, '-f', '-')} <<'END'\n{json.dumps(tree)}\nEND"
        ref = ref_of(tree)
        path = (
            self.directory / f"{len(self.files) + 1:02}-{ref.kind.lower()}-{ref.name.replace(':', '-')}.json"
        )
        self.files[path] = json.dumps(tree, indent=2) + "\n"
        return self._line(verb, "-f", str(path))

    def _pods(self, verb: str, pods: Pods, *more: str) -> str:
        return self._kubectl(
            verb, Ref("Pod", pods.namespace), "-l", pods.labels, "--field-selector", pods.fields, *more
        )

    def _kubectl(self, verb: str, ref: Ref, *more: str) -> str:
        return self._line(verb, ref.namespace and "-n", ref.namespace, ref.resource, ref.name, *more)

    def _line(self, *words: str) -> str:
        return shlex.join(
            filter(None, ("kubectl", self.kubeconfig and f"--kubeconfig={self.kubeconfig}", *words))
        )


def _until(command: str, word: str) -> str:
    return f"until {command} | grep -q {word}; do sleep 1; done"
