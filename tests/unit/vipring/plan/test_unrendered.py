"""`vipring plan` names files that have yet to be decrypted, rendered or merged."""

import pytest

from vipring.plan.objectfiles import load, text_of

POOL = "apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: lan}\nspec:\n  addresses:\n"
SERVICE = "apiVersion: v1\nkind: Service\nmetadata: {name: web, namespace: shop}\n"
BALANCER = SERVICE + "spec: {type: LoadBalancer}\n"
CIPHER = "'ENC[AES256_GCM,data:AAAA,iv:AAAA,tag:AAAA,type:str]'"
SOPS = "sops: {version: 3.11.0}\n"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (f"{POOL}  - {CIPHER}\n{SOPS}", "IPAddressPool lan: is encrypted by SOPS"),
        (f"{BALANCER}{SOPS}", "Service shop/web: is encrypted by SOPS"),
        (f"apiVersion: {CIPHER}\nkind: {CIPHER}\n{SOPS}", "x: object: is encrypted by SOPS"),
        (POOL + "{{- range .Values.ranges }}\n  - {{ . }}\n{{- end }}\n", "line 6 belongs to a template"),
        (POOL + "  {{- toYaml .Values.ranges | nindent 2 }}\n", "template"),
        ("{{- if .Values.on }}\n" + POOL + "  - 198.18.1.0/24\n{{- end }}\n", "line 1 belongs to a template"),
        (POOL + "{% for range in ranges %}\n  - {{ range }}\n{% endfor %}\n", "line 6 belongs to a template"),
        (POOL + "  - {{ .Values.first }}-{{ .Values.last }}\n", "template"),
        (POOL + "  - ${RANGE}\n", "spec.addresses[0]: has a template's placeholder"),
        (POOL + "    [${RANGE}]\n", "line 6 belongs to a template"),
        (
            POOL.replace("{name: lan}", "\n  name: ${NAME}") + "  - 198.18.1.0/24\n",
            "metadata.name: has a template's",
        ),
        (SERVICE.replace("shop", "${TEAM}"), "line 3 belongs to a template"),
        (
            SERVICE.replace("shop", "'${TEAM}'") + "spec: {type: LoadBalancer}\n",
            "metadata.namespace: has a template's",
        ),
        (POOL + '  - "{{ range }}"\n', "spec.addresses[0]: has a template's placeholder"),
        (
            SERVICE + "spec: {type: LoadBalancer, loadBalancerIP: '${IP}'}",
            "spec.loadBalancerIP: has a template's",
        ),
    ],
)
def test_the_cause_is_named(text, words):
    (error,) = load([("x", text)]).errors
    assert words in error


@pytest.mark.parametrize(
    "text",
    [
        f"apiVersion: v1\nkind: Secret\nmetadata: {{name: other}}\ndata: {{key: {CIPHER}}}\n{SOPS}",
        "apiVersion: metallb.io/v1beta2\nkind: BGPPeer\nmetadata: {name: a}\nspec: {password: 'a${b}'}\n",
        "kind: Service\nmetadata: {name: web, annotations: {note: '{{ x }}'}}\nspec: {type: LoadBalancer}\n",
    ],
    ids=["another program's Secret", "a password", "another program's annotation"],
)
def test_what_a_plan_does_not_need_may_be_encrypted_or_look_like_a_template(text):
    assert load([("x", text)]).errors == []


@pytest.mark.parametrize(
    "text", ["kind: Rule\ntext: |\n  {{ $labels }}\nspec:\n  a: 1\n  b: 2\n c: 3\n", 'a: ["${X}"]\n\tb: 2\n']
)
def test_a_mistake_elsewhere_is_not_blamed_on_braces(text):
    (error,) = load([("x", text)]).errors
    assert "template" not in error


@pytest.mark.parametrize(
    "start", [b"$ANSIBLE_VAULT;1.1;AES256\n", b"\0GITCRYPT\0\xff", b"age-encryption.org/v1\n"]
)
def test_a_file_that_is_encrypted_as_a_whole_is_named(start):
    with pytest.raises(ValueError, match="is encrypted by"):
        text_of(start)


def test_an_object_that_replaces_an_earlier_one_gets_a_note_unless_that_is_meant():
    patch = SERVICE + "spec: {externalTrafficPolicy: Local}\n"
    for documents, overlay in (([("a", BALANCER), ("b", patch)], []), ([], [("a", BALANCER), ("b", patch)])):
        (remark,) = load(documents, overlay).remarks
        assert remark.startswith("b: Service shop/web: it replaces the object of that name in a.")
    assert load([("a", BALANCER)], [("b", patch)]).remarks == []
    assert load([("a", BALANCER), ("b", BALANCER)]).remarks == []
    assert load([("cluster", BALANCER.replace("name: web", "name: web, uid: u")), ("b", patch)]).remarks == []
