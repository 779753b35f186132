"""A simulated cluster in which the speaker, the kubelet and the responder of n3 can fall silent."""

from msgspec.structs import replace

from cluster.objects import NodeCondition
from gossip.fastlane.watch import WireAnswer
from speaker.announcer import ProbeResponder
from tests.unit.speaker.relay.common import VIP, VIP6, members
from tests.unit.speaker.relay.partitioned import Partitioned
from tests.unit.speaker.relay.simulated import DEAD


class Freezing(Partitioned):
    """Only n1's speaker runs. `answer` is the result of its ARP and NDP probes, or None if they are not sent."""

    def __init__(self, count=3, answer=WireAnswer.SILENT, **options):
        self.answer = answer
        self.asked = []
        super().__init__(count, simulated=["n1"], **options)
        self.set_service("web", VIP, VIP6, on=self.machines)
        self.run(1)
        self.kernel = self["n1"].kernel

    def perform(self, machine, command):
        if not isinstance(command, ProbeResponder):
            super().perform(machine, command)
        elif self.answer is not None:
            self.asked.append(command)
            machine.core.responder_probed(command.name, self.answer)

    def set_ready(self, status):
        node = self.nodes["n3"]
        conditions = [NodeCondition(type="Ready", status=status)]
        self["n1"].decider.set_node(replace(node, status=replace(node.status, conditions=conditions)))

    def lose(self, seconds, state=DEAD, ready="Unknown"):
        self.report("n3", state)
        self.set_ready(ready)
        self.run(seconds)
        return self

    @property
    def relays(self):
        (found,) = {"n3" in members(self, each) for each in (VIP, VIP6)}
        return found
