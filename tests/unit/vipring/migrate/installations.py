"""Objects like those that MetalLB 0.13 to 0.16 installs: their names, labels, flags and variables, and little else."""

import base64
import json
from dataclasses import dataclass

from vipring.kube.objects import CRD, WEBHOOKS, Ref

KINDS_SINCE = {
    **dict.fromkeys(
        ("IPAddressPool", "L2Advertisement", "BGPAdvertisement", "BGPPeer", "BFDProfile", "Community"), 13
    ),
    "ServiceL2Status": 14,
    "ServiceBGPStatus": 15,
    "ConfigurationState": 16,
}
READ = ["get", "list", "watch"]
KEY = base64.b64encode(b"twenty-two-characters-").decode()


def thing(kind, namespace, name, /, meta=(), **fields):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {}), **dict(meta)}
    return {"apiVersion": Ref(kind).api_version, "kind": kind, "metadata": metadata, **fields}


def rule(group, resources, verbs=READ):
    return {"apiGroups": [group], "resources": resources.split(), "verbs": verbs}


def field(path):
    return {"fieldRef": {"fieldPath": path}}


@dataclass(frozen=True)
class Installation:
    minor: int = 16
    helm: bool = False
    mode: str = "native"
    namespace: str = "metallb-system"
    flags: tuple[str, ...] = ()

    def __str__(self):
        return f"0.{self.minor}-{'helm' if self.helm else 'manifests'}-{self.mode}"

    def name(self, short):
        return f"metallb-{short}" if self.helm else short

    def ref(self, kind, short):
        return Ref(kind, self.namespace, self.name(short))

    def labels(self, part):
        if not self.helm:
            return {"app": "metallb", "component": part}
        pairs = {"name": "metallb", "instance": "metallb", "component": part}
        return {f"app.kubernetes.io/{key}": value for key, value in pairs.items()}

    def image(self, part):
        return f"metallb/{part}:v0.{self.minor}.2"

    @property
    def service(self):
        return "webhook-service" if self.minor == 13 and not self.helm else "metallb-webhook-service"

    def crds(self):
        found = [self._crd(kind) for kind, since in KINDS_SINCE.items() if since <= self.minor]
        found += [self._crd("AddressPool")] * (self.minor == 13)
        of_frr = ["FRRConfiguration", "FRRNodeState", *["BGPSessionState"] * (self.minor >= 15)]
        return found + [self._crd(kind, "frrk8s.metallb.io") for kind in of_frr if self.mode == "frr-k8s"]

    def objects(self):
        """All but CRDs and configuration. Nobody serves the webhooks, so they block every change."""
        space = self.namespace
        excluded = {"excludel2.yaml": "announcedInterfacesToExclude: ['^veth.*', '^lo$', '^cni.*']"}
        found = [
            *self._rbac(),
            thing("ConfigMap", space, "metallb-excludel2", data=excluded),
            thing("Secret", space, self.name("memberlist"), data={"secretkey": KEY}),
            thing("Secret", space, "metallb-webhook-cert"),
            self._speaker(),
            self._controller(),
            *self._webhook("metallb-webhook-configuration", self.service, "metallb.io"),
        ]
        if self.mode == "frr":
            found.append(thing("ConfigMap", space, self.name("frr-startup"), data={"daemons": ""}))
        if self.mode == "frr-k8s":
            found += [
                self._workload("DaemonSet", "frr-k8s" if self.helm else "frr-k8s-daemon"),
                self._workload(
                    "Deployment", "frr-k8s-webhook-server" if self.minor == 14 else "frr-k8s-statuscleaner"
                ),
                *self._webhook(
                    "frr-k8s-validating-webhook-configuration", "frr-k8s-webhook-service", "frrk8s.metallb.io"
                ),
            ]
        if self.helm:
            for each in found:
                each["metadata"]["annotations"] = {"meta.helm.sh/release-name": "metallb"}
            record = {"labels": {"owner": "helm", "name": "metallb"}}
            found.append(thing("Secret", space, "sh.helm.release.v1.metallb.v1", record))
        return found

    def configuration(self, nodes, addresses="198.18.0.0/28"):
        """What the user has written, and what the speakers have for frr-k8s."""
        nowhere = [{"matchLabels": {"rack": "none"}}]
        peer = {"myASN": 64500, "peerASN": 64501, "peerAddress": "198.19.0.1", "nodeSelectors": nowhere}
        found = [
            thing("IPAddressPool", self.namespace, "pool", spec={"addresses": [addresses]}),
            thing("L2Advertisement", self.namespace, "all"),
            thing("BGPPeer", self.namespace, "router", spec=peer),
        ]
        for node in nodes if self.mode == "frr-k8s" else ():
            spec = {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}}}
            found.append(thing("FRRConfiguration", self.namespace, f"metallb-{node}", spec=spec))
        return found

    def _crd(self, kind, group="metallb.io"):
        plural = f"{kind.lower()}s".replace("tys", "ties").replace("uss", "uses")
        names = ["v1beta1", "v1beta2"] if kind == "BGPPeer" else ["v1beta1"]
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        versions = [
            {"name": name, "served": True, "storage": name == names[-1], "schema": schema} for name in names
        ]
        spec = {
            "group": group,
            "names": {"kind": kind, "plural": plural},
            "scope": "Namespaced",
            "versions": versions,
        }
        if kind == "BGPPeer":
            client = {"service": {"namespace": self.namespace, "name": self.service, "path": "/convert"}}
            webhook = {"clientConfig": client, "conversionReviewVersions": ["v1beta1"]}
            spec["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        return thing(CRD, "", f"{plural}.{group}", spec=spec)

    def _webhook(self, name, service, group):
        checked = {
            "apiGroups": [group],
            "apiVersions": ["*"],
            "resources": ["*"],
            "operations": ["CREATE", "UPDATE"],
        }
        hook = {
            "name": f"validation.{group}",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": 1,
            "clientConfig": {"service": {"namespace": self.namespace, "name": service}},
            "rules": [checked],
        }
        # Not the port that the webhook asks for: so the API server fails at once, and calls nobody.
        ports = [{"port": 8443, "targetPort": 9443}]
        return thing("Service", self.namespace, service, spec={"ports": ports}), thing(
            WEBHOOKS, "", name, webhooks=[hook]
        )

    def _rbac(self):
        owner = "metallb" if self.helm else "metallb-system"
        space = self.namespace
        for part in ("controller", "speaker"):
            yield thing("ServiceAccount", space, self.name(part))
        for kind, name, part, rules in (
            (
                "ClusterRole",
                f"{owner}:controller",
                "controller",
                [rule("apiextensions.k8s.io", "customresourcedefinitions")],
            ),
            ("ClusterRole", f"{owner}:speaker", "speaker", [rule("", "services endpoints nodes namespaces")]),
            ("Role", self.name("controller"), "controller", [rule("", "secrets", ["create", *READ])]),
            ("Role", self.name("pod-lister"), "speaker", [rule("", "pods secrets"), rule("metallb.io", "*")]),
        ):
            within = space if kind == "Role" else ""
            role = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name}
            subject = {"kind": "ServiceAccount", "name": self.name(part), "namespace": space}
            yield thing(kind, within, name, rules=rules)
            yield thing(f"{kind}Binding", within, name, roleRef=role, subjects=[subject])

    def _workload(self, kind, part, container=(), **pod):
        first = {"name": part, "image": self.image("frr-k8s" if "frr" in part else part), **dict(container)}
        pod = {"terminationGracePeriodSeconds": 0, **pod, "containers": [first, *pod.get("containers", ())]}
        spec = {
            "selector": {"matchLabels": self.labels(part)},
            "template": {"metadata": {"labels": self.labels(part)}, "spec": pod},
            "updateStrategy" if kind == "DaemonSet" else "strategy": {"type": "RollingUpdate"},
        }
        return thing(kind, self.namespace, self.name(part), spec=spec)

    def _program(self, kind, part, env, mounts, container, **pod):
        port = 9120 if self.minor == 16 else 7472
        env = env | {"METALLB_BGP_TYPE": self.mode, "METALLB_POD_NAME": field("metadata.name")}
        container = container | {
            "args": [f"--port={port}", "--log-level=info", *container["args"]],
            "env": [{"name": k, "value" if isinstance(v, str) else "valueFrom": v} for k, v in env.items()],
            "ports": [{"name": "metricshttps" if self.minor == 16 else "monitoring", "containerPort": port}],
            "volumeMounts": [{"name": name, "mountPath": path} for name, path, _ in mounts],
        }
        volumes = [{"name": name, **source} for name, _, source in mounts]
        return self._workload(
            kind, part, container, serviceAccountName=self.name(part), volumes=volumes, **pod
        )

    def _controller(self):
        env = {
            "METALLB_ML_SECRET_NAME": self.name("memberlist"),
            "METALLB_DEPLOYMENT": self.name("controller"),
        }
        cert = (
            "cert",
            "/tmp/k8s-webhook-server/serving-certs",
            {"secret": {"secretName": "metallb-webhook-cert"}},
        )
        return self._program("Deployment", "controller", env, [cert], {"args": ["--webhook-mode=enabled"]})

    def _speaker(self):
        env = {
            "METALLB_NODE_NAME": field("spec.nodeName"),
            "METALLB_HOST": field("status.hostIP"),
            "METALLB_ML_BIND_ADDR": field("status.podIP"),
            "METALLB_ML_LABELS": ",".join(map("=".join, self.labels("speaker").items())),
        }
        secret = self.name("memberlist")
        mounts = []
        pod = {"hostNetwork": True, "terminationGracePeriodSeconds": 2}
        container = {
            "args": self.flags,
            "securityContext": {"capabilities": {"drop": ["ALL"], "add": ["NET_RAW"]}},
        }
        if self.minor == 13:
            env["METALLB_ML_SECRET_KEY"] = {"secretKeyRef": {"name": secret, "key": "secretkey"}}
        else:
            env["METALLB_ML_SECRET_KEY_PATH"] = "/etc/ml_secret_key"
            mounts.append(("memberlist", "/etc/ml_secret_key", {"secret": {"secretName": secret}}))
            mounts.append(("metallb-excludel2", "/etc/metallb", {"configMap": {"name": "metallb-excludel2"}}))
        if self.minor == 16:
            probe = {"host": "127.0.0.1", "port": 17472, "path": "/readyz"}
            container["readinessProbe"] = {"httpGet": probe, "periodSeconds": 1}
        if self.mode == "frr":
            env["FRR_CONFIG_FILE"] = "/etc/frr_reloader/frr.conf"
            mounts.append(("reloader", "/etc/frr_reloader", {"emptyDir": {}}))
            pod["shareProcessNamespace"] = True
            pod["containers"] = [
                {"name": name, "image": "frr"} for name in ("frr", "reloader", "frr-metrics")
            ]
            pod["initContainers"] = [
                {"name": f"cp-{name}", "image": "frr"} for name in ("frr-files", "reloader", "metrics")
            ]
        return self._program("DaemonSet", "speaker", env, mounts, container, **pod)


class Bitnami(Installation):
    """Bitnami's chart has other names for containers, one role, the ring's volume and FRR's ConfigMap."""

    def __str__(self):
        return f"0.{self.minor}-bitnami-{self.mode}"

    def image(self, part):
        return f"bitnami/metallb-{part}:0.{self.minor}.2-debian-12-r6"

    def objects(self):
        text = json.dumps(super().objects())
        for theirs, bitnamis in (
            ('"name": "speaker", "image"', '"name": "metallb-speaker", "image"'),
            ('"name": "controller", "image"', '"name": "metallb-controller", "image"'),
            ('"metallb:speaker"', '"metallb-speaker"'),
            ('"metallb-frr-startup"', '"metallb-speaker-frr-startup"'),
            ('"name": "memberlist"', '"name": "memberlist-secret"'),
            ('"name": "monitoring"', '"name": "metrics"'),
        ):
            text = text.replace(theirs, bitnamis)
        return json.loads(text)


ALL = [
    Installation(minor, helm, mode, "lb" if helm else "metallb-system")
    for minor in (13, 14, 15, 16)
    for helm in (False, True)
    for mode in ("native", "frr", "frr-k8s")
    if (minor, mode) != (13, "frr-k8s")
] + [Bitnami(13, True), Bitnami(15, True, "frr")]
