"""A reconciler with the Services of an API server that answers at once, and that can be restored from a backup."""

from itertools import count

from msgspec.structs import replace

from cluster.services.slim import slim_service
from controller.reconcile import Reconciler
from tests.unit.controller import settling
from tests.unit.controller.builders import patched


class Server:
    """`steps` are all that the reconciler took, and `writes` the names of the Services that it wrote."""

    def __init__(self, config, *services, namespaces=()):
        self.config = config
        self.namespaces = namespaces
        self.objects = {}
        self.steps = []
        self.writes = []
        self.revision = 0
        self._seconds = count()
        for each in services:
            self.store(each)
        self.restart()

    def restart(self):
        self.core = Reconciler()
        self._watched = {}
        self.core.take_config(self.config)
        for each in self.namespaces:
            self.core.set_namespace(each)
        self.relist()
        self.core.set_synced()
        self.settle()

    def store(self, each):
        """Store a Service, which the watch does not show yet."""
        known = self.objects.get(each.metadata.key)
        created = known.metadata.creation_timestamp if known else f"{next(self._seconds):09}"
        self.revision += 1
        meta = replace(each.metadata, resource_version=str(self.revision), creation_timestamp=created)
        self.objects[meta.key] = replace(each, metadata=meta)

    def put(self, each):
        self.store(each)
        self.settle()

    def delete(self, name):
        del self.objects[self._key(name)]
        self.settle()

    def backup(self):
        return dict(self.objects), self.revision

    def restore(self, backup):
        self.objects = dict(backup[0])
        self.revision = backup[1]

    def relist(self, between=lambda: None):
        """Hand over the differences as a watch does: the deleted first, and nothing for an object that is the same."""
        for key in sorted(self._watched.keys() - self.objects.keys()):
            del self._watched[key]
            self.core.remove_service(key)
        for key, each in sorted(self.objects.items()):
            if self._watched.get(key) != each:
                self._watched[key] = each
                self.core.set_service(slim_service(each))
                between()

    def work(self):
        """Decide and write, while the watch shows nothing."""
        while True:
            steps = settling.settle(self.core)
            if not steps:
                return
            self.steps += steps
            for key in dict.fromkeys(step.service.metadata.key for step in steps if step.write):
                self.write(key)

    def write(self, key):
        wanted = self.core.take_write(key)
        if wanted is None or key not in self.objects:
            return
        annotations = self.core.annotations(key)
        if (after := patched(self.objects[key], wanted[1], annotations)) != self.objects[key]:
            self.store(after)
            self.writes.append(after.metadata.name)
        self.core.record_written(*wanted, annotations, slim_service(self.objects[key]))

    def settle(self):
        for _ in range(100):
            self.relist()
            self.work()
            if self._watched == self.objects:
                return
        raise AssertionError("does not come to rest")

    def __getitem__(self, name):
        return self.objects[self._key(name)]

    def _key(self, name):
        return next(key for key in self.objects if key.endswith(f"/{name}"))

    def addresses(self):
        """The status of each LoadBalancer of vipring, by name."""
        return {
            each.metadata.name: " ".join(entry.ip for entry in each.status.load_balancer.ingress if entry.ip)
            for each in self.objects.values()
            if each.spec.type == "LoadBalancer" and not each.spec.load_balancer_class
        }

    def told(self, reason):
        """The messages of these Events, with the name of their Service."""
        return [
            (step.service.metadata.name, event.message)
            for step in self.steps
            for event in step.events
            if event.reason == reason
        ]
