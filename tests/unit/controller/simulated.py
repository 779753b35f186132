"""A controller on a clock that the test moves."""

from cluster.config.orphans import GRACE_S
from controller.reconcile import Reconciler
from tests.unit.controller.builders import patched


class Cluster:
    """A controller whose writes arrive at once."""

    def __init__(self, config, *services):
        self.core = Reconciler(grace_s=GRACE_S)
        self.now = 0.0
        self.services = {}
        self.events = []
        self.posted = []
        for each in services:
            self.put(each)
        self.core.set_synced()
        self.apply(config)

    def put(self, each):
        self.services[each.metadata.name] = each
        self.core.set_service(each)

    def apply(self, config):
        self.config = config
        self.core.take_config(config)
        return self.run_and_read_ips(0)

    def run_and_read_ips(self, seconds):
        """The addresses of Service web then."""
        self.now += seconds
        self.core.handle_timer(self.now)
        while (step := self.core.step()) is not None:
            self.events += [(event.type, event.reason) for event in step.events]
            self.posted += step.events
            if step.write:
                key = step.service.metadata.key
                wanted = self.core.take_write(key)
                write = *wanted, self.core.annotations(key)
                self.core.record_written(*write)
                self.put(patched(*write))
        self.core.handle_timer(self.now)
        return self.ips()

    def ips(self, name="web"):
        return [entry.ip for entry in self.services[name].status.load_balancer.ingress]

    def restarted(self):
        return Cluster(self.config, *self.services.values())
