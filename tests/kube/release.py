"""A Helm release of MetalLB on a real API server, for tests that upgrade it to the chart."""

import itertools
import json

from tests.chart.helm import CHART, Helm
from tests.contract.kubectl import Kubectl
from tests.kube import metallb_chart
from tests.kube.nodeless import CONFIGURATION, DEADLINE_S, identity
from tests.unit.vipring.migrate.installations import Installation
from vipring.daemon.poduid import UID_VARIABLE
from vipring.daemon.secureflags import SECURE_PORT_VARIABLE
from vipring.kube.objects import CRD, REVISION, WEBHOOKS, bare, ref_of

NUMBERS = itertools.count()
KINDS = (
    f"daemonsets,deployments,services,secrets,configmaps,serviceaccounts,roles,rolebindings,{CRD},{WEBHOOKS}"
)


class Release:
    """A release of MetalLB in a namespace of its own."""

    def __init__(self, plane, directory, version, minor, mode):
        self.metallb = Installation(minor, True, mode, f"lb{next(NUMBERS)}")
        self.helm = Helm(version, plane.directory, plane.kubeconfig, self.metallb.namespace)
        self.kubectl = Kubectl(plane.kubeconfig, plane.directory, self.metallb.namespace, DEADLINE_S)
        self.chart = metallb_chart.write_chart(directory / "metallb", self.metallb)

    def install(self, without=()):
        configuration = [each for each in self.metallb.configuration(()) if each["kind"] not in without]
        metallb_chart.install(self.helm, self.kubectl, self.chart, configuration)
        return self

    def state(self):
        """All objects, but for Helm's records. The configuration must be neither written nor made anew."""
        items = self.kubectl.json(f"{KINDS},clusterroles,clusterrolebindings,{CONFIGURATION}")["items"]
        lasting = ("IPAddressPool", "L2Advertisement", "BGPPeer")
        return {
            str(ref): identity(tree) if ref.kind in lasting else bare(tree)
            for tree in items
            if not (ref := ref_of(tree)).name.startswith(("sh.helm.", "system:"))
        }

    def upgrade(self, *flags, chart=CHART, **how):
        return self.helm("upgrade", "metallb", chart, *flags, **how)

    def refused(self, *flags, **how):
        """What the user can read after an upgrade that must fail and change nothing."""
        before = self.state()
        said = self.upgrade(*flags, fails=True, **how)
        assert self.state() == before
        return said + self.kubectl("get", "pods", "-o", "jsonpath={..terminated.message}")

    def runs_vipring(self, before):
        after = self.state()
        assert "/vipring:" in json.dumps(after["DaemonSet metallb-speaker"])
        assert after["Deployment metallb-controller"]["spec"]["replicas"] == 2
        for name in ("IPAddressPool pool", "L2Advertisement all"):
            assert after[name] == before[name]
        assert after["Secret metallb-memberlist"]["data"] == {"secretkey": metallb_chart.KEY}
        assert not [name for name in after if "hook" in name], (
            "MetalLB's webhooks and the hook's rights are gone"
        )
        assert "ownerReferences" not in self.kubectl.json("secret/metallb-memberlist")["metadata"]
        self.kubectl("annotate", "ipaddresspool", "pool", "--dry-run=server", "edited=yes")

    def roll_back_and_check(self, before):
        self.helm("rollback", "metallb", "2")
        after = self.state()
        added = after.keys() - before.keys()
        assert all(name.endswith(("statuses.metallb.io", "states.metallb.io")) for name in added)
        # MetalLB's controller writes its certificate again when it starts.
        peers = before[f"{CRD} bgppeers.metallb.io"]
        peers["spec"]["conversion"]["webhook"]["clientConfig"].pop("caBundle", None)
        if self.helm.version == "helm3":
            # It leaves what neither chart has.
            for name in ("DaemonSet metallb-speaker", "Deployment metallb-controller"):
                template = after[name]["spec"]["template"]
                template["metadata"]["labels"].pop(REVISION, None)
                program = template["spec"]["containers"][0]
                program["env"] = [
                    entry
                    for entry in program["env"]
                    if entry["name"] not in (SECURE_PORT_VARIABLE, UID_VARIABLE)
                ]
        for name, tree in before.items():
            assert after.get(name) == tree, f"{name}: {json.dumps(after.get(name))} was {json.dumps(tree)}"
