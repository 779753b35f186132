"""Files of Kubernetes objects, as the API server would hand them out."""

import msgspec
import pytest

from vipring.kube.objects import Ref
from vipring.plan.objectfiles import Objects, load, text_of


def read(text: str) -> Objects:
    return load([("x.yaml", text)])


def test_documents_and_lists_of_any_depth() -> None:
    objects = read("""
kind: List
items:
- {kind: Node, metadata: {name: n1}}
- kind: ServiceList
  items:
  - {metadata: {name: a}}
  - {metadata: {name: b, namespace: x}}
---
---
{"kind": "Service", "metadata": {"name": "c"}}
---
kind: Deployment
metadata: {name: ignored}
""")
    assert objects.errors == []
    assert set(objects.services) == {"default/a", "x/b", "default/c"}
    assert set(objects.nodes) == {"n1"}


@pytest.mark.parametrize(("depth", "entries"), [(20, 1), (9990, 0)])
def test_a_tenants_deep_managed_fields_do_not_hide_a_live_service(depth, entries):
    fields = b'{"f:a":' * depth + b"{}" + b"}" * depth
    item = b'{"metadata":{"name":"deep","managedFields":[{"fieldsV1":%b}]},"spec":{"type":"LoadBalancer"}}'
    (tree,) = Ref("Service").typed([msgspec.json.decode(item % fields)])
    assert len(tree["metadata"]["managedFields"]) == entries
    found = read(msgspec.json.encode(tree).decode())
    assert (list(found.services), found.errors) == (["default/deep"], [])


def test_the_last_of_two_counts() -> None:
    objects = read(
        "{kind: Service, metadata: {name: a}}\n---\n{kind: Service, metadata: {name: a, labels: {x: y}}}"
    )
    assert objects.services["default/a"].metadata.labels == {"x": "y"}


def test_nulls_and_timestamps_are_what_kubectl_takes_them_for() -> None:
    objects = read("""
kind: Service
metadata: {name: a, deletionTimestamp: 2026-01-01T00:00:00Z, annotations: null}
spec: {type: LoadBalancer, clusterIP: 10.0.0.1, loadBalancerClass: null}
status: {loadBalancer: {ingress: null}}
""")
    assert objects.errors == []
    service = objects.services["default/a"]
    assert service.metadata.deletion_timestamp == "2026-01-01T00:00:00Z"
    assert service.status.load_balancer.ingress == []


@pytest.mark.parametrize(
    ("rest", "version"),
    [
        ("spec: {type: LoadBalancer}", 4),
        ("spec: {type: LoadBalancer, ipFamilies: [IPv6]}", 6),
        ("spec: {type: LoadBalancer, clusterIP: ''}", 4),
        ("spec: {type: LoadBalancer, loadBalancerIP: '2001:2::1'}", 6),
        ("spec: {type: LoadBalancer}\nstatus: {loadBalancer: {ingress: [{ip: '2001:2::1'}]}}", 6),
    ],
)
def test_a_manifest_gets_a_cluster_address(rest: str, version: int) -> None:
    (service,) = read(f"kind: Service\nmetadata: {{name: a}}\n{rest}").services.values()
    assert (":" in service.spec.cluster_ip) == (version == 6)
    assert service.spec.cluster_ip


@pytest.mark.parametrize("given", ["None", "10.0.0.9"])
def test_a_given_cluster_address_is_left_alone(given: str) -> None:
    (service,) = read(
        f"kind: Service\nmetadata: {{name: a}}\nspec: {{type: LoadBalancer, clusterIP: {given}}}"
    ).services.values()
    assert service.spec.cluster_ip == given


def test_endpoints_stand_for_slices_where_there_are_none() -> None:
    objects = read("""
kind: Endpoints
metadata: {name: a}
subsets:
- addresses: [{ip: 10.1.0.1, nodeName: n1}]
  notReadyAddresses: [{ip: 10.1.0.2, nodeName: n2}]
---
kind: Endpoints
metadata: {name: b}
subsets: [{addresses: [{ip: 10.1.0.3, nodeName: n3}]}]
---
kind: EndpointSlice
metadata: {name: b-1, labels: {kubernetes.io/service-name: b}}
endpoints: []
""")
    slices = {piece.service_key: piece.endpoints for piece in objects.service_slices()}
    assert slices["default/b"] == []
    found = [(each.node_name, each.conditions.ready) for each in slices["default/a"] or ()]
    assert found == [("n1", True), ("n2", False)]


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("{kind: Service, spec: {}}", ["Service", "metadata.name"]),
        (
            "{kind: Service, metadata: {name: a}, spec: {ports: [{port: x}]}}",
            ["Service a", "spec.ports[0].port: must be a whole number, is text"],
        ),
        (
            "{apiVersion: metallb.io/v1beta2, kind: IPAddressPool, metadata: {name: p}}",
            ["IPAddressPool p", "v1beta1"],
        ),
        ("just text", ["no Kubernetes object"]),
        ("a: [", ["line 2: is not YAML"]),
        (
            "{kind: Service, metadata: {name: a}, spec: 7}",
            ["Service a", "spec: must be a mapping, is a whole number"],
        ),
        (
            "{kind: Service, metadata: {name: a}, spec: {type: LoadBalancer}, status: 7}",
            ["Service a", "status"],
        ),
    ],
)
def test_what_cannot_be_read_is_one_line(text: str, parts: list[str]) -> None:
    (error,) = read(text).errors
    assert error.startswith("x.yaml: ")
    assert "\n" not in error
    assert all(part in error for part in parts)


@pytest.mark.parametrize(
    ("text", "part"),
    [
        ("{kind: service, metadata: {name: a}}", 'kind "service" must be Service: the API server refuses it'),
        ("{kind: Configmap, metadata: {name: a}}", "must be ConfigMap"),
        ("{kind: Nodes, metadata: {name: a}}", "must be Node"),
        (
            "{kind: Service, metadata: {name: a}, spec: {type: loadbalancer}}",
            'spec.type must be ClusterIP or NodePort or LoadBalancer or ExternalName, is "loadbalancer"',
        ),
        (
            "{kind: Service, metadata: {name: a}, spec: {externalTrafficPolicy: local}}",
            'spec.externalTrafficPolicy must be Cluster or Local, is "local"',
        ),
        (
            "{kind: Service, metadata: {name: a, annotations: {metallb.io/allow-shared-ip: 7}}}",
            'metadata.annotations: "metallb.io/allow-shared-ip" must be text: it needs quotes',
        ),
        (
            "kind: ConfigMap\nmetadata: {name: a}\ndata:\n  config: |\naddress-pools:\n- name: lan\n",
            "address-pools stands beside data: the text below `config: |` has to be indented further than `config`",
        ),
        (
            "{kind: ConfigMap, metadata: {name: a}, Data: {config: ''}}",
            'unknown field "Data": the configuration has to be in data.config',
        ),
        (
            "{kind: ConfigMap, metadata: {name: a}, data: {config: {address-pools: []}}}",
            'data: "config" must be text: does it lack the | after its colon?',
        ),
        ("configInline: {address-pools: []}", "configInline is a value of MetalLB's Helm chart"),
        ("address-pools: []", "a bare configuration: it has to be in a ConfigMap, under data.config"),
        (
            "{apiVersion: metallb.io/v1beta1, kind: AddressPool, metadata: {name: a}}",
            "write an IPAddressPool and an advertisement",
        ),
        ("NAME   TYPE\nweb    LoadBalancer", "does kubectl lack -o yaml?"),
        (
            "kind: Service\nmetadata: {name: {{ .Release.Name }}}",
            "line 2: is not YAML: a key must be plain text (a template",
        ),
        ("configInline:\n  peers:\n  - password: !S3cret", "a value that begins with ! is read as a tag"),
    ],
)
def test_a_mistake_has_its_cause_and_the_way_out(text, part):
    (error,) = read(text).errors
    assert part in error
    assert "S3cret" not in error


def test_kinds_of_other_programs_are_passed_over():
    objects = read(
        "{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: a}, spec: {template: 7}}"
    )
    assert objects.errors == []
    assert objects.services == {}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_texts_as_windows_writes_them(encoding):
    text = "kind: Service\r\nmetadata: {name: a, labels: {x: Zürich}}\r\n---\r\n"
    (found,) = read(text_of(text.encode(encoding))).services.values()
    assert found.metadata.labels == {"x": "Zürich"}


def test_another_encoding_is_named_by_its_line():
    with pytest.raises(ValueError, match="line 2: is not UTF-8"):
        text_of("kind: Service\n# für\n".encode("cp1252"))


def test_json_values_one_after_the_other_with_characters_escaped_in_halves():
    one = '{"kind": "Service", "metadata": {"name": "a", "annotations": {"x": "\\ud83d\\ude00"}}}'
    objects = read(one + "\n" + one.replace('"a"', '"b"'))
    assert objects.errors == []
    assert objects.services["default/a"].metadata.annotations == {"x": "😀"}
    assert set(objects.services) == {"default/a", "default/b"}


def test_a_blank_of_a_web_page_is_named():
    (error,) = read("kind:\u00a0Service\nmetadata: {name: a}").errors
    assert error.endswith("line 1 holds an invisible character that is no blank")


def test_nothing_at_all_is_said():
    assert read("").errors == ["there is no object in the files"]


def test_a_value_that_does_not_fit_its_tag_is_an_error_with_its_line():
    for value in ("!!bool x", "!!int x", "!!timestamp x", "!!float x"):
        assert read(f"kind: Node\nmetadata: {{name: {value}}}\n").errors == [
            "x.yaml: line 2: is not YAML: a value that begins with ! is read as a tag: it needs quotes"
        ]


LIST = "apiVersion: v1\nitems:\n- {kind: Node, metadata: {name: %s}}\nkind: List\n"


def test_two_outputs_of_kubectl_without_a_line_between_them():
    assert read(LIST % "n1" + "---\n" + LIST % "n2").errors == []
    (error,) = read(LIST % "n1" + LIST % "n2").errors
    assert error.startswith("x.yaml: line 5: apiVersion appears twice")
    assert "is the --- between two objects missing?" in error


def test_a_key_given_twice_is_named_where_it_matters():
    twice = "kind: %s\nmetadata: {name: a}\ndata:\n  config: a\n  config: b\n"
    assert read(twice % "ConfigMap").errors == [
        'x.yaml: line 5: "config" appears twice, so the first one is lost'
    ]
    assert read(twice % "Secret").errors == []


def test_a_merged_key_may_be_given_again():
    text = """
kind: List
items:
- &base {kind: Node, metadata: &meta {name: n1, labels: {a: b}}}
- {<<: *base, metadata: {<<: *meta, name: n2}}
- {<<: *base, metadata: {<<: *meta, name: n3}}
"""
    objects = read(text)
    assert objects.errors == []
    assert list(objects.nodes) == ["n1", "n2", "n3"]
    assert (
        read("kind: Node\nmetadata: {[a]: 1, [a]: 2}\n").errors[0].startswith("x.yaml: line 2: is not YAML")
    )


@pytest.mark.parametrize("text", ["[" * 100_000, "- " * 100_000, '{"a":' * 100_000 + "1" + "}" * 100_000])
def test_a_text_that_is_nested_without_end_is_an_error(text):
    assert read(text).errors == ["x.yaml: line 1: is not YAML: nested deeper than 500 levels"]


def test_what_stands_before_a_mistake_counts():
    objects = read("kind: Node\nmetadata: {name: n1}\n---\na: b: c\n")
    assert list(objects.nodes) == ["n1"]
    assert len(objects.errors) == 1


@pytest.mark.parametrize("text", ["a: " + "9" * 5000, '{"a": ' + "9" * 5000 + "}"], ids=["YAML", "JSON"])
def test_a_number_that_is_too_long_is_called_so(text):
    assert load([("x", text)]).errors == [
        "x: line 1: a number must have at most 4300 digits: text needs quotes"
    ]


@pytest.mark.parametrize("pair", [("[", "]"), ("{a: ", "}")])
def test_the_stated_depth_can_be_read(pair):
    deep = pair[0] * 499 + "1" + pair[1] * 499
    objects = load([("x", f"kind: Node\nmetadata: {{name: n1}}\nother: {deep}")])
    assert (objects.errors, list(objects.nodes)) == ([], ["n1"])


@pytest.mark.parametrize("first", ["&a other", "&a [&a other]", "&a {b: &a other}"])
def test_an_anchor_may_be_defined_again_as_with_kubectl(first):
    text = f"""
kind: Service
x: {first}
metadata: {{name: &a web, labels: {{before: *a, own: &a shop, after: *a}}}}
"""
    objects = load([("x.yaml", text)])
    assert objects.errors == []
    assert objects.services["default/web"].metadata.labels == {
        "before": "web",
        "own": "shop",
        "after": "shop",
    }


def test_an_anchor_does_not_reach_the_next_document():
    (error,) = load([("x.yaml", "kind: &a Other\n---\nkind: *a\n")]).errors
    assert error.startswith("x.yaml: line 3: is not YAML: a value that begins with * is read as an alias")
