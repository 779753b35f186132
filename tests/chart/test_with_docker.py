"""The Helm commands of docs/reference/install.md#with-docker. The charts are pushed from an imitated Windows."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

from anyio.from_thread import start_blocking_portal

from tests.chart.helm import CHART, MANIFESTS, Helm, container, objects
from tests.kube.registry import registry
from tools.publish import CHARTS
from vipring import __version__

ROOT = MANIFESTS.parent
SECTION = (
    (ROOT / "docs/reference/install.md").read_text().partition("### With Docker")[2].partition("\n##")[0]
)


def arguments(program: str, prefix: str) -> list[str]:
    """What follows `program` in the section's only command that begins with it."""
    (line,) = re.findall(rf"^{program} (.*)$", SECTION.replace("\\\n", ""), re.MULTILINE)
    variables = {"REGISTRY": prefix, "RELEASE": "vipring", "CHART": str(CHART), "VERSION": __version__}
    return shlex.split(re.sub(r"\$\{(\w+):\?\}", lambda found: variables[found[1]], line))


def test_every_chart_names_the_image_that_docker_pushed(helm: Helm, tmp_path: Path) -> None:
    (tmp_path / "helm").symlink_to(helm.program)
    server = registry(tmp_path / "registry", secure=False)
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(server) as running:
        prefix = f"{running.host}/you"
        script = (
            "from tests.othersystems import imitate; imitate('win32'); "
            "from tools.publish import main; exit(main())"
        )
        subprocess.run(
            [sys.executable, "-c", script, *arguments("python3.15 -m tools.publish", prefix)],
            cwd=ROOT,
            env=helm.environment | {"PATH": str(tmp_path)},
            check=True,
        )
        texts = [helm("template", name, f"oci://{prefix}/charts/{name}", "--plain-http") for name in CHARTS]
    texts.append(helm("template", *arguments("helm install", prefix)))
    build = arguments("docker buildx build --platform linux/amd64,linux/arm64", prefix)
    for text in texts:
        # Helm first prints what it has pulled.
        assert (
            container(objects(text.partition("---\n")[2]), "speaker")["image"] == build[build.index("-t") + 1]
        )
