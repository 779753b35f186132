"""A reconciler with pools from metallb.io resources, and the pools that several tests give it."""

from controller.reconcile import Reconciler
from tests.unit.controller.builders import patched, pool, service, team

A0 = "198.18.1.0"
B0 = "198.18.2.0"
A = pool("a", f"{A0}/31")
MANUAL = pool("b", B0, auto=False)
POOL = "metallb.io/address-pool"
IPS = "metallb.io/loadBalancerIPs"
WEB = service()


class Cluster:
    """A reconciler whose writes arrive at once. Namespace `default` is of team red, and `other` of team blue."""

    def __init__(self, found, *services, lb_class=""):
        self.core = Reconciler(lb_class)
        self.core.set_namespace(team("default", "red"))
        self.core.set_namespace(team("other", "blue"))
        for each in services:
            self.core.set_service(each)
        self.core.set_synced()
        self.facts = self.core.take_config(found)
        self.web = WEB
        self.settle()

    def settle(self):
        """The addresses of Service web afterwards."""
        self.events = []
        self.writes = 0
        while (step := self.core.step()) is not None:
            assert step.others is None
            key = step.service.metadata.key
            if key.endswith("/web"):
                self.web = step.service
                self.events += [(event.type, event.reason, event.message) for event in step.events]
            if step.write:
                self.writes += 1
                assert self.writes < 10
                wanted = self.core.take_write(key)
                write = *wanted, self.core.annotations(key)
                self.core.record_written(*write)
                self.core.set_service(patched(*write))
        return self.ips

    @property
    def ips(self):
        return [entry.ip for entry in self.web.status.load_balancer.ingress]
