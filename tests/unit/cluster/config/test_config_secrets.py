"""A password of a configuration is in no error, however it is mistyped; where the mistake is, is."""

import pytest

from cluster.config.configmap import parse_config
from cluster.errors import ConfigError

PEER = "peers:\n- my-asn: 64512\n  peer-asn: 64513\n  peer-address: 198.18.0.1\n"
FLOW = "peers:\n- {my-asn: 64512, peer-asn: 64513, peer-address: 198.18.0.1, %s}\n"


@pytest.mark.parametrize(
    ("text", "where"),
    [
        (PEER + "  password: !S3cret\n", "line 5"),
        (PEER + "  password: !S3cret!more x\n", "line 5"),
        (PEER + "  password: !<S3cret> x\n", "line 5"),
        (PEER + "  password: *S3cret\n", "line 5"),
        (PEER + "  password: @S3cret\n", "line 5"),
        (PEER + "  password: %S3cret\n", "line 5"),
        (PEER + "  password: `S3cret\n", "line 5"),
        (PEER + '  password: "S3cret\n', "line 5"),
        (PEER + "  password: 'S3cret\n", "line 5"),
        (PEER + '  password: "S3cret\\q"\n', "line 5"),
        (PEER + '  password: "S3cret"more\n', "line 5"),
        (PEER + "  password: S3cret: more\n", "line 5"),
        (PEER + "  password: {S3cret\n", "begins in line 5"),
        (PEER + "  password: [S3cret]\n", "peers[0].password"),
        (PEER + "  password: {S3cret}\n", "peers[0].password"),
        (PEER + "  password: {S3cret, S3cret}\n", "line 5: peers[0].password"),
        (PEER + "  password: {<<: S3cret}\n", "line 5: peers[0].password"),
        (PEER + "  password: {S3cret: {a: 1, a: 1}}\n", "line 5: peers[0].password"),
        (PEER + "  password:\n    S3cret: x\n", "peers[0].password"),
        (PEER + "  password:\n  S3cret\n", "line "),
        (PEER + "  password: abc\nS3cret\n", "line "),
        (PEER + "  password:S3cret\n", "line "),
        (PEER + "  password: abc\n  password: S3cret\n", "line 6: peers[0].password"),
        (PEER + "  password: S3cret\x07\n", "line 5"),
        (PEER + "    password:S3cret\n", "peers[0].peer-address"),
        (PEER + "  router-id:\n    password:S3cret\n", "peers[0].router-id"),
        (PEER + "  source-address: 198.18.0.2\n   password=S3cret\n", "peers[0].source-address"),
        (PEER + "  hold-time: 90s\n    password:S3cret\n", "peers[0].hold-time"),
        (PEER + "  keepalive-time: 30s S3cret\n", "peers[0].keepalive-time"),
        (PEER + "  peer-port: 179\n    password:S3cret\n", "peers[0].peer-port"),
        (PEER + "  ebgp-multihop: true\n    password:S3cret\n", "peers[0].ebgp-multihop"),
        (PEER + "  node-selectors: [{match-labels: {a: password:S3cret}}]\n", "peers[0].node-selectors[0]"),
        (
            PEER + "  node-selectors: [{match-labels: {a: b, password:S3cret}}]\n",
            "peers[0].node-selectors[0]",
        ),
        (
            PEER + "  node-selectors: [{match-expressions: [{key: a, operator: S3cret}]}]\n",
            "peers[0].node-selectors[0]",
        ),
        (PEER + "  password: abc\nS3cret9:\n", "line 6: unknown field"),
        (PEER + "  password: abc\nS3cret9: x\nS3cret9: y\n", "line 7: …"),
        (PEER + "  passwordS3cr: et: x\n", "line 5"),
        (PEER + "  passwordS3t: Word9x\n", "peers[0]: unknown field"),
        (PEER + "bgp-communities:\n  password: S3cret\n", "bgp-communities: must hold communities only"),
        (
            PEER + "bgp-communities:\n  pasword: x\n  S3cret: y\n",
            "bgp-communities: must hold communities only",
        ),
        (FLOW % "password:S3cret", "peers[0]: unknown field"),
        ("{peers: [], password:S3cret}", "the document: unknown field"),
        (FLOW % "password: abc,S3cret", "peers[0]: unknown field"),
        (FLOW % "password: abc,S3cret,S3cret", "line 2: peers[0]"),
        (FLOW % "password: S3cret, passwort: S3cret", "peers[0].passwort: unknown field"),
    ],
)  # a table
def test_a_mistyped_password_is_not_shown(text, where):
    with pytest.raises(ConfigError) as caught:
        parse_config(text)
    message = str(caught.value)
    assert "S3" not in message
    assert "cret" not in message
    assert where in message


@pytest.mark.parametrize(
    "field", ["port", "peerAddress", "hold_time", "passwrd", "peer-ASN", "node-selector"]
)
def test_an_unknown_field_of_a_peer_is_named_where_it_is_one_of_its_fields_misspelt(field):
    with pytest.raises(ConfigError, match=rf"peers\[0\]\.{field}: unknown field, allowed are my-asn"):
        parse_config(FLOW % f"{field}: 1")


POOL = "address-pools:\n- name: a\n  addresses:\n  - 198.18.1.1 - 198.18.1.9%s\n  protocol: layer2%s\n"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (POOL % ("\n    S3cret", ""), 'invalid CIDR "198.18.1.1 - 198.18.1.9" with more text after it'),
        (POOL % ("", "\n    password:S3cret"), 'unknown protocol "layer2" with more text after it'),
        (
            POOL % ("", "\n  auto-assign: no\n    password:S3cret"),
            'true or false, without quotes, is "no" with more text',
        ),
        (POOL % ("x - S3cret", ""), 'invalid CIDR "198.18.1.1 - 198.18.1.9x" with more text after it'),
    ],
)  # a table
def test_lines_that_wrong_indentation_joins_to_a_value_are_not_shown(text, said):
    with pytest.raises(ConfigError) as caught:
        parse_config(text)
    assert said in str(caught.value)
    assert "S3cret" not in str(caught.value)


def test_a_misspelt_field_is_named_beside_a_password():
    with pytest.raises(ConfigError, match=r"adress-pools: unknown field, allowed are peers, "):
        parse_config(PEER + "  password: abc\nadress-pools: []\n")
