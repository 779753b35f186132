"""MetalLB's programs and manifest, which the user provides, and their installation in a lab."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from chaos import install
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.lab.apply import documents
from chaos.lab.kubelet.provide import static_image
from chaos.stage import DAEMON_SET
from chaos.website.site import Site

MANIFEST: Final = "metallb-native.yaml"
PROGRAMS: Final = ("speaker", "controller")
"""Each has a workload of its name in the manifest."""
CONTENT: Final = f"MetalLB's statically linked programs {' and '.join(PROGRAMS)}, and its {MANIFEST}"
_WEBHOOKS: Final = "ValidatingWebhookConfiguration"


@dataclass(frozen=True)
class MetalLB:
    """A directory with CONTENT. `images` has the manifest's image of each program."""

    directory: Path
    objects: list[dict[str, Any]]
    images: dict[str, str]

    @classmethod
    def read(cls, directory: Path) -> MetalLB:
        """Raises ChaosError or LabError."""
        if missing := [name for name in (*PROGRAMS, MANIFEST) if not (directory / name).is_file()]:
            raise ChaosError(f"{directory} lacks {', '.join(missing)}; it must have {CONTENT}")
        objects = documents(directory / MANIFEST)
        try:
            containers = {
                one["metadata"]["name"]: one["spec"]["template"]["spec"]["containers"]
                for one in objects
                if one["kind"] in {"DaemonSet", "Deployment"}
            }
            return cls(directory, objects, {name: containers[name][0]["image"] for name in PROGRAMS})
        except LookupError, TypeError:
            workloads = " and ".join(PROGRAMS)
            raise ChaosError(f"{directory / MANIFEST} must have MetalLB's workloads {workloads}") from None

    @property
    def version(self) -> str:
        """As the manifest's image says."""
        return self.images["speaker"].rpartition(":")[2].removeprefix("v")

    def write_archives(self, scratch: Path) -> dict[str, Path]:
        """Write an image of each program into a directory."""
        found = {image: scratch / f"{name}.tar" for name, image in self.images.items()}
        for name, image in self.images.items():
            found[image].write_bytes(static_image(image, self.directory / name))
        return found

    async def install(self, site: Site) -> None:
        """Apply the whole manifest unchanged, and the pool."""
        site.stage.daemon_set = DAEMON_SET
        await site.lab.apply(one for one in self.objects if one["kind"] != _WEBHOOKS)
        # The webhooks would refuse the pool until MetalLB's controller is ready.
        await site.lab.apply(install.resources(*Family.IPV4.wide_pool))
        await site.lab.apply(one for one in self.objects if one["kind"] == _WEBHOOKS)
