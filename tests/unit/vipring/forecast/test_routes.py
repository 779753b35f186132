"""What a site's requests pass: Traefik's own kinds, login services and ExternalNames."""

import pytest

from tests.unit.vipring.forecast.world import DIRECT, FRONT, SHOP, SITE, TRAEFIK, World
from vipring.forecast.document import exceeding, forecast

LOGIN = "sso/login"
ROUTE = "route.test"
AUTH = {"forwardAuth": {"address": "http://user:hunter2@login.sso.svc.cluster.local:9000/verify"}}
ROUTER = "traefik.ingress.kubernetes.io/router."


def routed(match=f"Host(`{ROUTE}`)", **rule):
    """The login service's only Pod is on n2."""
    world = World().run(LOGIN, "n2")
    rules = [{"match": match, "services": [{"name": "shop"}], **rule}]
    world.put("ingressroutes", "shop/route", spec={"entryPoints": ["web"], "routes": rules})
    world.put("middlewares", "sso/auth", spec=AUTH)
    return world


def annotated(notes):
    world = routed()
    world.lists["ingresses"][SHOP]["metadata"]["annotations"] = notes
    return world


@pytest.mark.parametrize(
    ("match", "names"),
    [
        ("Host(`a.test`) && PathPrefix(`/b`)", {"a.test"}),
        ('Host(`a.test`, `b.test`) || Host("c.test") && !Host(`d.test`)', {"a.test", "b.test", "c.test"}),
        ("HostRegexp(`^(a|b).test$`)", {"^(a|b).test$"}),
        ("Path(`/`)", {"IngressRoute shop/route"}),
    ],
)
def test_each_host_of_an_ingress_route_has_a_row(match, names):
    assert {row.name for row in forecast(routed(match).snapshot()).rows if row.kind == "site"} == {
        SITE,
        *names,
    }


def test_an_ingress_route_depends_on_its_pods_and_on_traefik_alone():
    nginx = {"app.kubernetes.io/name": "ingress-nginx", "app.kubernetes.io/component": "controller"}
    world = routed().run(SHOP, "n1").run(FRONT, "n2", labels=TRAEFIK).run(DIRECT, "n3", labels=nginx)
    assert [world.row(ROUTE, node).today.outage for node in ("n1", "n2", "n3")] == ["7m", "7m", "2s"]


@pytest.mark.parametrize(
    ("image", "expected"),
    [("traefik:v3.7", "7m"), ("rancher/hardened-traefik:v3.7", "7m"), ("traefik/whoami", "unknown")],
)
def test_a_traefik_without_the_charts_labels_is_known_by_its_image(image, expected):
    assert (
        routed().run(FRONT, "n1", pod={"containers": [{"image": image}]}).row(ROUTE).today.outage == expected
    )


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"weighted": {"services": [{"name": "shop"}, {"name": "login", "namespace": "sso"}]}}, "7m"),
        ({"weighted": {"services": [{"name": "shop"}, {"name": "split", "kind": "TraefikService"}]}}, "10s"),
        ({"mirroring": {"name": "shop", "mirrors": [{"name": "login", "namespace": "sso"}]}}, "10s"),
        ({"failover": {"service": {"name": "shop"}}}, "unknown"),
        ({"weighted": "malformed"}, "unknown"),
    ],
)
def test_a_traefik_service_is_followed(spec, expected):
    world = routed(services=[{"name": "split", "kind": "TraefikService"}])
    world.put("traefikservices", "shop/split", spec=spec)
    assert world.row(ROUTE).today.outage == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"headers": {}}, "10s reset"),
        (AUTH, "7m singleNode"),
        (
            {"chain": {"middlewares": [{"name": "own"}, {"name": "auth", "namespace": "sso"}]}},
            "7m singleNode",
        ),
        ({"chain": {"middlewares": [{"name": "absent"}]}}, "unknown notFollowed"),
        ({"plugin": {"crowdsec": {}}}, "unknown notFollowed"),
        ({"rateLimit": {"redis": {}}}, "unknown notFollowed"),
    ],
)
def test_a_middleware_counts_unless_it_is_harmless(spec, expected):
    world = routed(middlewares=[{"name": "own"}])
    world.put("middlewares", "shop/own", spec=spec)
    assert world.told(ROUTE) == expected
    filters = [{"type": "ExtensionRef", "extensionRef": {"kind": "Middleware", "name": "own"}}]
    world.put("gateways", "shop/main", status={"addresses": [{"value": world.addresses[FRONT]}]})
    rules = [{"backendRefs": [{"name": "shop"}], "filters": filters}]
    world.put(
        "httproutes", SHOP, spec={"hostnames": ["a.test"], "parentRefs": [{"name": "main"}], "rules": rules}
    )
    assert world.told("a.test") == expected


@pytest.mark.parametrize(("point", "expected"), [("web", "7m"), ("admin", "10s")])
def test_an_entry_points_middlewares_count(point, expected):
    flag = f"--entryPoints.{point}.http.middlewares=sso-auth@kubernetescrd"
    world = routed().run(FRONT, labels=TRAEFIK, pod={"containers": [{"args": [flag]}]})
    assert world.row(ROUTE).today.outage == expected
    variable = {
        "name": f"TRAEFIK_ENTRYPOINTS_{point.upper()}_HTTP_MIDDLEWARES",
        "value": flag.partition("=")[2],
    }
    world.run(FRONT, labels=TRAEFIK, pod={"containers": [{"env": [variable]}]})
    assert world.row(ROUTE).today.outage == expected


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://login.sso.svc.cluster.local/auth", "7m"),
        ("http://login.sso:4180", "7m"),
        ("http://198.18.200.1/", "7m"),
        ("https://login.test/oauth2/auth", "7m"),
        ("https://$host/oauth2/auth", "10s"),
        ("https://elsewhere.example.org/", "unknown"),
    ],
)
def test_an_auth_url_is_followed(url, expected):
    world = annotated({"nginx.ingress.kubernetes.io/auth-url": url})
    world.run(LOGIN, "n2", service={"clusterIPs": ["198.18.200.1"]}).add_ingress("login.test", LOGIN)
    assert world.row(SITE).today.outage == expected


def test_an_ingress_names_middlewares_and_no_password_is_kept():
    world = annotated({f"{ROUTER}middlewares": "dashboard_redirect@internal, sso-auth@kubernetescrd"})
    today = world.row(SITE).today
    assert (today.outage, today.nodes, today.through) == ("7m", ["n2"], LOGIN)
    del world.lists["services"][LOGIN]
    assert (world.told(SITE), "hunter2" in str(world.snapshot())) == ("unknown notFollowed", False)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("login.sso.svc", "7m"),
        ("198.18.77.1", "2s"),
        ("198.18.0.11", "unknown"),
        ("nas.example.org", "unknown"),
    ],
)
def test_an_external_name_is_followed_as_far_as_it_can_be(name, expected):
    world = routed().run(SHOP, service={"type": "ExternalName", "externalName": name})
    assert world.row(ROUTE).today.outage == expected


@pytest.mark.parametrize("host", [ROUTE, SITE])
def test_an_ingress_route_that_leads_nowhere_keeps_the_exit_status(host):
    found = forecast(routed(f"Host(`{host}`)", services=[{"name": "absent"}]).snapshot())
    assert (exceeding(found, 3600), host in found.warnings[0]) == (([], []), True)
