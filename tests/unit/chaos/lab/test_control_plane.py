"""The parts of a real control plane that work without one: finding its programs, and reading its audit log."""

import json
from pathlib import Path

import pytest

from chaos.lab.errors import LabError
from chaos.lab.kubernetes import programs
from chaos.lab.kubernetes.audit import AuditLog

pytestmark = pytest.mark.slow(seconds=1)

MICROMAMBA = """#!/bin/sh
for word; do case $word in --prefix=*) bin=${word#*=}/bin ;; esac; done
/bin/mkdir -p "$bin"
for name in kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubelet kubeadm; do
  echo "$word" >"$bin/$name"
done
"""
"""Writes the last package's name into each program."""


def test_a_program_that_is_there_is_not_built(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path))
    (tmp_path / "etcd").write_text("#!/bin/sh\n")
    (tmp_path / "etcd").chmod(0o755)
    assert programs.program("etcd") == tmp_path / "etcd"


def test_a_missing_go_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("PATH", "KUBEBUILDER_ASSETS", "VIPRING_CONTROLPLANE"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setattr(programs, "CACHE", tmp_path)
    with pytest.raises(LabError, match=r"^etcd is missing: install Go 1\.\d+ or later"):
        programs.program("etcd")


@pytest.mark.system
@pytest.mark.parametrize("works", [True, False])
def test_kubernetes_comes_from_micromamba_and_else_from_go(
    works: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("PATH", "KUBEBUILDER_ASSETS", "VIPRING_CONTROLPLANE"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setattr(programs, "CACHE", tmp_path / "cache")
    (tmp_path / "micromamba").write_text(MICROMAMBA if works else "#!/bin/sh\nexit 1\n")
    (tmp_path / "micromamba").chmod(0o755)
    if works:
        assert programs.program("kube-proxy").read_text() == "kubernetes-node=1.34.3\n"
        (tmp_path / "micromamba").unlink()
        assert programs.program("kubelet").exists(), "all programs have one version"
    else:
        with pytest.raises(LabError, match=r"^kube-proxy is missing: install Go"):
            programs.program("kube-proxy")


def test_only_what_the_controller_asks_for_counts(tmp_path: Path) -> None:
    def entry(verb: str, what: dict[str, str], user: str = "system:serviceaccount:a:controller") -> str:
        return (
            json.dumps(
                {"verb": verb, "stage": "ResponseStarted", "user": {"username": user}, "objectRef": what}
            )
            + "\n"
        )

    status = {"resource": "services", "subresource": "status"}
    audit = AuditLog(tmp_path)
    log = audit.path
    log.write_text(entry("patch", status))
    before = audit.mark()
    with log.open("a") as file:
        file.write(entry("patch", status) * 2 + entry("create", {"resource": "events"}))
        file.write(entry("watch", {"resource": "services"}) + entry("update", {"resource": "leases"}))
        file.write(entry("create", {"resource": "services"}, "admin"))
    assert audit.work("controller", before) == {"patch services/status": 2, "create events": 1}
