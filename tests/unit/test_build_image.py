"""`make image`, with programs in buildah's place that note what they are asked.

tests/kube/test_published.py builds the real images.
"""

import configparser
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.namespaces import in_user_namespace
from tools import build_image
from tools.build_image import (
    BuildError,
    ca_bundle,
    cached_base,
    full_name,
    image_name,
    pip_settings,
    prepare_pip_volumes,
)
from vipring import __version__

ROOT = Path(build_image.__file__).parents[1]


@pytest.mark.parametrize(
    ("name", "full"),
    [
        ("vipring/vipring:v0.1.0", "docker.io/vipring/vipring:v0.1.0"),
        ("vipring", "docker.io/library/vipring:latest"),
        ("registry.example/vipring:1", "registry.example/vipring:1"),
        ("registry.example:5000/vipring", "registry.example:5000/vipring:latest"),
        ("localhost/vipring:1", "localhost/vipring:1"),
    ],
)
def test_the_full_name_is_containerds(name, full):
    assert full_name(name) == full


def test_the_image_is_called_as_the_manifest_says():
    assert (
        image_name((ROOT / "manifests/vipring.yaml").read_text())
        == f"registry.invalid/vipring:v{__version__}"
    )
    assert image_name("a:\n  - image: 'r.example/v:2'  # ours\n  - image: r.example/v:2\n") == "r.example/v:2"
    with pytest.raises(BuildError, match="must name one image, not a, b"):
        image_name("image: a\nimage: b\n")


def test_the_base_is_the_dockerfiles():
    bases = re.findall(r"^ARG \w*BASE=(\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert [full_name(base) for base in bases] == [build_image.BASE] * 2


def test_no_requirement_depends_on_the_architecture():
    # pip would ask the machine that builds, and not the one that the image is for.
    assert "platform_machine" not in (ROOT / "requirements/image.txt").read_text()


def test_the_last_stage_runs_nothing():
    # What the build mounts for pip would leave empty files behind.
    last = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    assert "\nRUN" not in last


def test_pips_settings_are_those_of_the_way_to_the_packages():
    listed = (
        ":env:.index-url='https://b.example/simple'\n"
        ":env:.no-input='1'\n"
        "global.extra-index-url='\\nhttps://c.example\\nhttps://d.example'\n"
        "global.index-url='https://a.example/simple'\n"
        "install.user='true'\n"
    )
    assert pip_settings(listed) == {
        "index-url": "https://b.example/simple",
        "extra-index-url": "\nhttps://c.example\nhttps://d.example",
    }


def test_pip_finds_the_users_settings_in_the_build(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".netrc").write_text("machine a.example login me password secret\n")
    authorities = tmp_path / "ca.pem"
    authorities.write_text("of the company")
    wheels = tmp_path / "wheels"
    wheels.mkdir()
    settings = {
        "find-links": f"{wheels} https://a.example/wheels",
        "extra-index-url": "\nhttps://c\nhttps://d",
    }
    directory = tmp_path / "pip"
    volumes = prepare_pip_volumes(directory, settings, {"SSL_CERT_FILE": str(authorities)})
    mounted = {target: source for source, target, _ in (volume.split(":") for volume in volumes)}
    assert mounted[str(wheels)] == str(wheels)
    assert mounted["/root/.netrc"] == str(tmp_path / ".netrc")
    assert all(volume.endswith(":ro") for volume in volumes)
    parser = configparser.RawConfigParser()
    parser.read(mounted["/etc/pip.conf"])
    found = dict(parser["global"])
    assert found["extra-index-url"].split() == ["https://c", "https://d"]
    inside = Path(found["cert"])
    assert (Path(mounted[str(inside.parent)]) / inside.name).read_text() == "of the company"


def test_pips_own_authorities_come_first(tmp_path):
    for name in ("pip.pem", "env.pem"):
        (tmp_path / name).write_text(name)
    environment = {"REQUESTS_CA_BUNDLE": str(tmp_path / "env.pem")}
    assert ca_bundle({"cert": str(tmp_path / "pip.pem")}, environment) == tmp_path / "pip.pem"
    assert ca_bundle({"cert": str(tmp_path / "gone.pem")}, environment) == tmp_path / "env.pem"


# -- the whole command, with stand-ins for the programs ---------------------------------------------------

BUILDAH = """#!/bin/sh
echo "buildah $*" >> "$CALLS"
shift 4  # --root DIR --runroot DIR
case "$*" in
pull*" docker.io/"*) [ -n "$REGISTRY" ] || { echo "no route to host" >&2; exit 125; }; echo id ;;
commit*) echo id ;;
"from scratch") echo working-container ;;
build*) [ -z "$BROKEN" ] || exit 1 ;;
push*) target=${3#docker-archive:}; echo image > "${target%%:*}" ;;
esac
"""
MMDEBSTRAP = """#!/bin/sh
echo "mmdebstrap" >> "$CALLS"
for last; do :; done
echo tree > "$last"
"""
FROM_DEBIAN = ["mmdebstrap", "from", "add", "config", "commit", "push"]
FOREIGN = next(platform for platform in build_image.PLATFORMS if platform != build_image.HOST)


@pytest.fixture
def machine(tmp_path):
    """An environment whose buildah and mmdebstrap note their calls."""
    programs = tmp_path / "bin"
    programs.mkdir()
    for name, text in (("buildah", BUILDAH), ("mmdebstrap", MMDEBSTRAP), ("newuidmap", "#!/bin/sh\n")):
        (programs / name).write_text(text)
        (programs / name).chmod(0o755)
    (tmp_path / "tmp").mkdir()
    return {
        **os.environ,
        "PATH": f"{programs}:{os.environ['PATH']}",
        "CALLS": str(tmp_path / "calls"),
        "TMPDIR": str(tmp_path / "tmp"),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
    }


def make(machine, *arguments, **variables):
    """Run the command as the root of a user namespace where this is no root, as buildah would."""
    calls = Path(machine["CALLS"])
    calls.write_text("")
    prefix = [] if os.geteuid() == 0 else in_user_namespace()
    archive = calls.with_name("vipring.tar")
    done = subprocess.run(
        [*prefix, sys.executable, str(ROOT / "tools/build_image.py"), "--output", str(archive), *arguments],
        capture_output=True,
        text=True,
        check=False,
        env={**machine, **variables},
    )
    assert list(Path(machine["TMPDIR"]).iterdir()) == []
    verbs = [
        line.split()[5] if line.startswith("buildah") else line for line in calls.read_text().splitlines()
    ]
    return done, verbs, archive


@pytest.mark.system
def test_the_base_comes_from_the_registry_and_then_from_the_cache(machine):
    done, calls, archive = make(machine, REGISTRY="yes")
    assert done.returncode == 0, done.stderr
    assert calls == ["pull", "push", "pull", "tag", "build", "push"]
    assert archive.read_text() == "image\n"
    assert f"scp {archive} NODE:" in done.stdout
    assert "ctr -n k8s.io images import" in done.stdout
    done, calls, _ = make(machine)
    assert calls == ["pull", "tag", "build", "push"], "the base comes from the cache"
    assert ".tar (delete this file for a newer one)" in done.stdout


@pytest.mark.system
def test_without_a_registry_debian_makes_the_base(machine):
    done, calls, _ = make(machine)
    assert done.returncode == 0, done.stderr
    assert calls == ["pull", *FROM_DEBIAN, "pull", "tag", "build", "push"]
    assert "no registry is reachable, so the base image is made from Debian's packages" in done.stdout
    assert "no route to host" in done.stdout
    _, calls, _ = make(machine)
    assert calls == ["pull", "tag", "build", "push"]


@pytest.mark.system
def test_a_registry_can_be_left_alone_or_insisted_on(machine):
    _, calls, _ = make(machine, "--base", "debian")
    assert calls[0] == "mmdebstrap"
    done, calls, _ = make(machine, "--base", "registry")
    assert (done.returncode, calls) == (1, ["pull"])
    assert done.stderr == "image: buildah pull failed: no route to host\n"


@pytest.mark.system
def test_a_failed_build_leaves_nothing_but_the_base(machine):
    done, _, archive = make(machine, REGISTRY="yes", BROKEN="yes")
    assert (done.returncode, done.stderr) == (1, "image: buildah build failed: see above\n")
    assert not archive.exists()
    (kept,) = Path(machine["XDG_CACHE_HOME"], "vipring").iterdir()
    assert kept.match("base-registry-*.tar")


@pytest.mark.system
def test_both_bases_of_a_cross_build_have_one_source(machine):
    make(machine, REGISTRY="yes")
    done, calls, _ = make(machine, "--platform", FOREIGN)
    assert done.returncode == 0, done.stderr
    assert calls == ["pull", *FROM_DEBIAN * 2, *["pull", "tag"] * 2, "build", "push"]


def test_all_that_makes_a_base_is_in_its_files_name(monkeypatch):
    def names():
        return {
            cached_base(source, one) for source in ("registry", "debian") for one in build_image.PLATFORMS
        }

    before = names()
    monkeypatch.setattr(build_image, "BASE", "registry.example/python:3.12")
    monkeypatch.setattr(build_image, "_MMDEBSTRAP", ("--include=another",))
    assert len(before | names()) == 8


@pytest.mark.system
def test_a_cached_base_is_used_whatever_it_calls_itself(tmp_path):
    script = """if True:
        import sys
        from tools.build_image import HOST, Buildah, load_base, workplace
        with workplace() as work:
            older, buildah = Buildah(work / "older"), Buildah(work)
            image = older("commit", "--quiet", "--rm", older("from", "scratch"), "localhost/another:1")
            older("push", image, f"docker-archive:{sys.argv[1]}:localhost/another:1")
            buildah("from", "--pull-never", load_base(buildah, sys.argv[1], HOST))
    """
    assert shutil.which("buildah"), "buildah is missing; install it with: apt-get install buildah uidmap"
    prefix = [] if os.geteuid() == 0 else ["buildah", "unshare"]
    subprocess.run([*prefix, sys.executable, "-c", script, tmp_path / "base.tar"], cwd=ROOT, check=True)


def test_an_image_is_out_of_date_after_any_change_of_what_it_is_built_from(tmp_path, monkeypatch):
    monkeypatch.setattr(build_image, "ROOT", tmp_path)
    (tmp_path / ".dockerignore").write_text("*\n!speaker\n")
    (tmp_path / "speaker/__pycache__").mkdir(parents=True)
    bases = {platform: tmp_path / platform.replace("/", "-") for platform in build_image.PLATFORMS}
    for base in bases.values():
        base.touch()

    def digest():
        return build_image.inputs(FOREIGN, bases)

    seen = {digest()}
    for name, counts in [
        ("speaker/main.py", True),
        ("speaker/main.py", True),
        ("Dockerfile", True),
        ("speaker/__pycache__/main.pyc", False),
        ("notes.txt", False),
    ]:
        (tmp_path / name).write_text(str(len(seen)))
        assert (digest() not in seen) == counts, name
        seen.add(digest())
    (tmp_path / "speaker/main.py").unlink()
    assert digest() not in seen
    seen.add(digest())
    for base in bases.values():
        os.utime(base, (0, 0))
        assert digest() not in seen
        seen.add(digest())
