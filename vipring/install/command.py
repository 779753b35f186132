"""The command `vipring manifests`."""

from __future__ import annotations

import os
import re
from typing import Annotated, Final

import typer
import yaml

from cluster.client import ApiClient
from cluster.kubeconfig import kubeconfig_paths
from cluster.text import quoted
from cluster.yamlfiles import FileDumper
from speaker.ring.compatibility import speaker_of
from vipring.install.objects import RING_KEY_NAME, adapted, containers, create_only_secret
from vipring.kube.client import SourceError, Where, if_allowed, if_there
from vipring.kube.installation import locate
from vipring.kube.objects import REVISION, Ref, Tree
from vipring.kube.pods import RunningPod, speakers
from vipring.kube.ringsecret import random_key
from vipring.manifests import NAMESPACE, documents, path
from vipring.terminal import Context, Kubeconfig, Namespace, examples, fail, print_json, tell

EXAMPLES: Final = examples(
    "vipring manifests --image registry.example/vipring:TAG | kubectl apply -f -",
    "vipring manifests --context edge -n networking | kubectl --context edge apply -f -",
    "vipring manifests --offline --no-secret > vipring.yaml    # for Git",
)
_FILES: Final = ("namespace.yaml", "crds.yaml", "vipring.yaml")


def manifests(
    image: Annotated[
        str | None,
        typer.Option(
            "--image",
            metavar="IMAGE",
            help="Default: the name under which `make image` builds it. Required if the speakers run another.",
        ),
    ] = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    no_secret: Annotated[bool, typer.Option("--no-secret", help="Leave out the ring's Secret.")] = False,
    offline: Annotated[bool, typer.Option("--offline", help="Do not look at any cluster.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print a List in JSON, not YAML.")] = False,
) -> None:
    """Print a whole installation for kubectl: namespace, CRDs, the ring's Secret, roles, speakers and controller.

    The same command upgrades, and the ring keeps its key: the Secret is left out if the namespace has it, or has speakers.
    With --offline or without a kubeconfig, add --no-secret to upgrade. Otherwise kubectl reports a conflict for the Secret, and `kubectl apply --force`
    replaces the key.

    The namespace gets the Pod Security level `privileged`. Do not pass the output to `kubectl delete`: the namespace and
    all pools would go too.

    Exit 1 where the cluster cannot be read, or any namespace runs MetalLB, or a vipring that Helm or `vipring migrate` installed.
    """
    if namespace is not None and not re.fullmatch("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", namespace):
        fail(
            f"--namespace: {quoted(namespace)} is no name; allowed: up to 63 of a to z, digits and inner dashes",
            2,
        )
    if image is not None and not re.fullmatch(r"[A-Za-z0-9\[][-\w.:/@\]]*", image, re.ASCII):
        fail(f"--image: {quoted(image)} is no image; allowed: [HOST/]NAME[:TAG][@DIGEST]", 2)
    home, has_secret = namespace or NAMESPACE, False
    running: list[RunningPod] = []
    if not offline:
        home, running, has_secret = _look(Where(kubeconfig=kubeconfig, context=context), namespace)
    first, *trees = adapted(_shipped(), home, image)
    if image is None:
        _check_default(next(each["image"] for tree in trees for each in containers(tree)), running)
    if has_secret:
        tell(f"the ring keeps its key: Secret {home}/{RING_KEY_NAME} exists, and is left out")
    elif running:
        tell(
            f"speakers exist, so Secret {home}/{RING_KEY_NAME} is left out: if it is missing, see docs/install.md"
        )
    elif not no_secret:
        trees.insert(0, create_only_secret(home, random_key()))
    if as_json:
        print_json({"apiVersion": "v1", "kind": "List", "items": [first, *trees]})
    else:
        typer.echo(yaml.dump_all([first, *trees], Dumper=FileDumper, sort_keys=False), nl=False)


def _shipped() -> list[Tree]:
    try:
        return [tree for name in _FILES for tree in documents(path(name).read_text(encoding="utf-8"))]
    except FileNotFoundError as error:
        fail(f"{error}: use a checkout, or what pipx installed")


def _check_default(default: str, running: list[RunningPod]) -> None:
    """Warns of the default image, and ends the command if that would replace one from another repository."""
    for speaker in filter(None, map(speaker_of, running)):
        if not speaker.image.startswith(f"{default.rpartition(':')[0]}:"):
            fail(
                f"the speakers run {speaker.image}, and no node can pull {default}: name the new image with --image"
            )
    tell(f"no node can pull {default}: import it on each node, or name another one with --image")


def _look(where: Where, namespace: str | None) -> tuple[str, list[RunningPod], bool]:
    """The namespace to install in, its speakers, and whether it shows the ring's Secret.

    Ends the command if the output would do harm, or if the cluster cannot be read: kubectl may reach it all the same.
    """
    blind = "--offline prints without a look at the cluster"
    if not where.flags and not any(file.exists() for file in kubeconfig_paths(None, os.environ)):
        tell(
            "there is no kubeconfig, so no cluster was checked. Do not apply this over MetalLB or a Helm release; "
            "--kubeconfig checks that (k3s: /etc/rancher/k3s/k3s.yaml)"
        )
        return namespace or NAMESPACE, [], False
    try:
        where = locate(where, namespace, assume=tell)
        pods, has_secret = where.run(lambda client: _present(client, where.namespace))
    except SourceError as error:
        fail(f"{error}; {blind}")
    if refusal := next(filter(None, map(_installed_otherwise, pods)), None):
        fail(where.advice(f"{refusal}; --offline prints the manifests all the same"))
    here = [pod for pod in pods if pod.metadata.namespace == where.namespace]
    return where.namespace, here, has_secret


async def _present(client: ApiClient, namespace: str) -> tuple[list[RunningPod], bool]:
    """The speakers of all namespaces if the user may list them, and whether the ring's Secret can be read."""
    if (pods := await if_allowed(speakers(client, ""))) is None:
        pods = await speakers(client, namespace)
        tell(f"you may not list Pods in all namespaces, so a MetalLB outside {namespace} goes unnoticed")
    secret = client.raw("GET", Ref("Secret", namespace, RING_KEY_NAME).path)
    return pods, await if_allowed(if_there(secret)) is not None


def _installed_otherwise(speaker: RunningPod) -> str | None:
    """Why the manifests must not be applied over this speaker, or beside it."""
    home = speaker.metadata.namespace
    if speaker.runs_metallb:
        return f"MetalLB runs in {home}: replace it with `vipring migrate -n {home}`"
    if REVISION in speaker.metadata.labels:
        return f"vipring has replaced MetalLB in {home}: upgrade it with `vipring migrate -n {home}`"
    if speaker.release:
        return f"vipring runs in {home} from its Helm chart: upgrade that release"
    return None
