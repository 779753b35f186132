"""Renders the steps of a migration as shell commands. Pure."""

import json
import shlex
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from speaker.decide.protocols import BGP
from vipring.kube.objects import Ref, Tree, ref_of
from vipring.migrate import frrk8s
from vipring.migrate.announcements import ANNOUNCED_METRIC, SESSION, SESSION_METRIC, Baseline, Item
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import secrets_in
from vipring.migrate.steps import (
    STEADY_S,
    Action,
    Clear,
    Delete,
    End,
    Established,
    Observed,
    Patch,
    Pods,
    Put,
    Ready,
)

_MISSING: Final = rf"""
  function label(name) {{
    match($0, "[{{,]" name "=\"[^\" ]*"); return substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 3)
  }}
  /^metallb_k8s_client_config_loaded_bool 1/ {{ seen["configuration", "loaded"] = 1 }}
  /^{ANNOUNCED_METRIC}[{{]/ && $NF == 1 {{ seen[label("protocol"), label("ip")] = 1 }}
  /^{SESSION_METRIC}[{{]/ {{
    router = label("peer"); sub(/:[0-9]+$/, "", router); gsub(/\[|\]|%.*/, "", router)
    if ($NF == 1) seen["{SESSION}", router]++; else down["{SESSION}", router] = 1
  }}
  $1 == "enough" {{ if (seen["{SESSION}", $2] >= $3) down["{SESSION}", $2] = 0 }}
  $1 == "expect" {{ for (i = 3; i <= NF; i++) if (!seen[$2, $i] || down[$2, $i]) missing = $2 " " $i }}
  END {{ print missing; exit (missing != "") }}
"""
"""An awk program that fails if a speaker's metrics lack an expected BGP session, route or address.

Its input is the metrics, followed by the expectations that `_expected` formats. It prints one of the missing items.
"""
_CHECK: Final = """\
(
  expected={expected} || exit 1
  for try in $(seq {tries}); do
    pod=$({pod}) && uid=$({uid}) && page=$({raw}"metrics?uid=$uid") || page=
    missing=$(printf '%s\\n' "$page" "$expected" | awk {program}) && exit 0
    sleep 1
  done
  echo "stopped: the metrics of the speaker on {node} lack: $missing. The way back:" {back} >&2
  {raw}"status?uid=$uid" | tr -d '\\n' | grep -o '"peer": *"[^"]*", *"my_asn[^}}]*' >&2
  exit 1
)"""


@dataclass(slots=True)
class Script:
    """Renders migration actions as kubectl commands.

    With a `directory`, the commands read their objects from files, which are collected in `files`. Otherwise they use
    here-documents.
    """

    kubeconfig: str | None = None
    directory: Path | None = None
    files: dict[Path, str] = field(default_factory=dict)
    baseline: Baseline = field(default_factory=Baseline)
    timeout_s: int = 300
    context: str | None = None

    def add_command(self, action: Action) -> str:
        """Return the shell command that performs `action`, and add any file that it reads to `files`.

        Only the check of a speaker's metrics has a timeout, and no command checks ring membership.
        """
        match action:
            case Put(tree, new):
                return self._put(tree, "create" if new else "replace")
            case Patch(ref, body):
                return self._kubectl("patch", ref, "--type=merge", "-p", json.dumps(body))
            case Delete(ref, orphan, wait):
                flags = ["--cascade=orphan"] * orphan + ["--wait=false"] * (not wait)
                return self._kubectl("delete", ref, "--ignore-not-found", *flags)
            case Clear(ref):
                return self._kubectl("delete", ref, "--all")
            case Observed(ref, spared):
                seen = "eq .metadata.generation .status.observedGeneration"
                if not spared:
                    seen = f"and ({seen}) (ge .status.currentNumberScheduled .status.desiredNumberScheduled)"
                return _until(self._kubectl("get", ref, "-o", "go-template={{" + seen + "}}"), "true")
            case End(pods):
                return self._pods("delete", pods)
            case Ready():
                return self._add_ready_check(action)
            case Established():
                return self._established(action)
            case _:
                raise MigrateError(f"kubectl has no command for {action}")

    def _add_ready_check(self, wanted: Ready) -> str:
        pods = wanted.pods
        node = wanted.pods.node
        condition = 'jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}'
        ready = _until(self._pods("get", pods, "-o", condition), "True")
        if not wanted.port:
            return ready
        items = self.baseline.of_node(node)
        proxy = f"{Ref('Pod', pods.namespace).path}/$pod:{wanted.port}/proxy/"
        expected = self._store_text(_expected(items, self.baseline))
        check = _CHECK.format(
            tries=self.timeout_s,
            node=node,
            back=shlex.quote(
                shlex.join(["vipring", "migrate", "--back", "-n", pods.namespace, *self._cluster])
            ),
            pod=self._pods("get", pods, "-o", "jsonpath={.items[*].metadata.name}"),
            uid=self._pods("get", pods, "-o", "jsonpath={.items[*].metadata.uid}"),
            raw=f'{self._line("get", "--raw")} "{proxy}"',
            expected=expected,
            program=shlex.quote(_MISSING),
        )
        # Omit the wait for readiness if the migration tolerates that all of the node's BGP sessions are down, because
        # the speaker may then never become ready.
        excused = self.baseline.skipped_peers or any(item.node == node for item in self.baseline.excused)
        sessions = any(item.kind == SESSION for item in items)
        return check if excused and not sessions else f"{check}\n{ready}"

    def _established(self, wanted: Established) -> str:
        up = f'jsonpath={{.items[?(@.status.bgpStatus=="{frrk8s.ESTABLISHED}")].status.peer}}'
        states = Ref(frrk8s.SESSION_STATE, wanted.namespace)
        label = f"{frrk8s.NODE_LABEL}={wanted.node}"
        shown = self._kubectl("get", states, "-l", label, "-o", up)
        refresh = "; ".join(
            self._kubectl("annotate", Ref(frrk8s.NODE_STATE, "", wanted.node), "--overwrite", change)
            + " || true"
            for change in (f"{frrk8s.REFRESH}=now", f"{frrk8s.REFRESH}-")
        )
        waits = [
            f"until [ $({shown} | tr ' ' '\\n' | grep -cxF {shlex.quote(router)}) -ge {self.baseline.fewest(item)} ]; "
            f"do {refresh}; sleep 1; done"
            for router, item in frrk8s.sessions(self.baseline, wanted.node).items()
        ]
        return "\n".join([*waits, f"sleep {STEADY_S:g}"] if waits else ["true"])

    def _store_text(self, text: str) -> str:
        """Return a shell expression that expands to `text`: a literal, or `$(cat FILE)`. Equal texts share a file."""
        if self.directory is None:
            return shlex.quote(text)
        path = next((path for path, there in self.files.items() if there == text), None)
        path = path or self.directory / f"{len(self.files) + 1:02}-expected.txt"
        self.files[path] = text
        return f"$(cat {shlex.quote(str(path))})"

    def _put(self, tree: Tree, verb: str) -> str:
        if self.directory is None:
            if secrets_in(tree):
                raise MigrateError(
                    f"{ref_of(tree)} holds a key or password, which would be printed: add --files DIR"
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
        return shlex.join(filter(None, ("kubectl", *self._cluster, *words)))

    @property
    def _cluster(self) -> list[str]:
        given = {"kubeconfig": self.kubeconfig, "context": self.context}
        return [f"--{flag}={value}" for flag, value in given.items() if value]


def _expected(items: Iterable[Item], baseline: Baseline) -> str:
    """Return the awk input that lists what a node's metrics must show. Aggregate routes have no metric to check."""
    lines = []
    names = {"configuration": ["loaded"]}
    for item in items:
        name, _, length = item.name.partition("/")
        if item in baseline.partial:
            lines.append(f"enough {name} {baseline.partial[item]}")
        if item.kind != BGP or length == ("128" if ":" in name else "32"):
            names.setdefault(item.kind, []).append(name)
    lines += [f"expect {kind} {' '.join(expected)}" for kind, expected in names.items()]
    return "\n".join(lines) + "\n"


def _until(command: str, word: str) -> str:
    return f"until {command} | grep -q {word}; do sleep 1; done"
