"""The files of manifests/monitoring, and Prometheus's programs."""

import json
import shutil

import yaml

from vipring import manifests

ALERTS = manifests.path("monitoring/alerts.yaml")
DASHBOARD = manifests.path("monitoring/dashboard.json")
GROUPS = yaml.safe_load(ALERTS.read_text())["groups"]
RULES = {rule["alert"]: rule for group in GROUPS for rule in group["rules"]}
BOARD = json.loads(DASHBOARD.read_text())
PANELS = [panel for panel in BOARD["panels"] if panel["type"] != "row"]


def program(name):
    found = shutil.which(name)
    assert found, f"{name} is missing: apt-get install prometheus"
    return found
