"""Resets beside a flowtable. These cases run only in guests, because the machine's own kernel may lack flowtables."""

from announcer.relay.messages import Available, ResetLimit
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import VERSIONS, Network

CASES = Cases()


@CASES.add
def a_flowtable_is_reported_while_a_rule_uses_it():
    (a,) = Network(1).nodes

    def load_and_expect(text: str, *limits: ResetLimit) -> None:
        a.nft(text)
        a.commit()
        for version in VERSIONS:
            a.take_event(Available, version=version, reset_limits=limits)

    load_and_expect(
        """table inet plugin {
            flowtable fast { hook ingress priority 0; devices = { eth0, pod }; }
            chain forward { type filter hook forward priority 0; }
        }"""
    )
    load_and_expect("add rule inet plugin forward ct state established flow add @fast", ResetLimit.FLOWTABLE)
    load_and_expect("flush chain inet plugin forward")
