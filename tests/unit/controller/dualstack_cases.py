"""What each family policy gets from pools of one family and of both."""

from tests.unit.controller.builders import config_map

FOUR = "198.18.1.0/31"
SIX = "2001:2::100/127"
A4, A6 = "198.18.1.0", "2001:2::100"

CONFIGS = {
    "four": config_map(f"p: {FOUR}"),
    "six": config_map(f"p: {SIX}"),
    "both": config_map(f"p: {FOUR}, {SIX}"),
    "apart": config_map(f"p: {FOUR}", f"q: {SIX}"),
    "both later": config_map("p: 198.18.2.0/31", f"q: {FOUR}, {SIX}"),
}

NO_SIX = 'no available IPs in pool "p": it has no IPv6 addresses'
NO_FOUR = 'no available IPs in pool "p": it has no IPv4 addresses'
TABLE = [
    # policy, family of the clusterIP, pools, addresses, why there is not more
    ("SingleStack", 4, "four", [A4], None),
    ("SingleStack", 4, "six", [], "no available IPs: no pool has IPv4 addresses"),
    ("SingleStack", 4, "both", [A4], None),
    ("SingleStack", 6, "both", [A6], None),
    ("SingleStack", 6, "apart", [A6], None),
    ("PreferDualStack", 4, "four", [A4], NO_SIX),
    ("PreferDualStack", 4, "six", [A6], NO_FOUR),
    ("PreferDualStack", 4, "both", [A4, A6], None),
    ("PreferDualStack", 6, "both", [A6, A4], None),
    ("PreferDualStack", 4, "apart", [A4], NO_SIX),
    ("PreferDualStack", 6, "apart", [A6], NO_FOUR.replace('"p"', '"q"')),
    ("PreferDualStack", 4, "both later", [A4, A6], None),
    ("RequireDualStack", 4, "four", [], "no available IPs: no pool has IPv6 addresses"),
    ("RequireDualStack", 6, "six", [], "no available IPs: no pool has IPv4 addresses"),
    ("RequireDualStack", 6, "both", [A6, A4], None),
    ("RequireDualStack", 4, "apart", [], "no available IPs: no pool has both IPv4 and IPv6 addresses"),
    ("RequireDualStack", 4, "both later", [A4, A6], None),
]
