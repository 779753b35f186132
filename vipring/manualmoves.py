"""Where the pages and sections of earlier releases are in today's manual, so that `vipring help` finds their names."""

from __future__ import annotations

from typing import Final

_PAGES: Final = {
    "architecture.md": "guide/how-it-works.md",
    "doctor.md": "status.md#doctor",
    "first-service.md": "guide/first-service.md",
    "internals/migration-configmap.md": "configmap.md#migrate-from-metallb-09-to-012",
    "ping.md": "layer2.md#answering-ping",
    "reference/configmap.md": "configmap.md#keys",
}
"""Pages that have gone. Their sections keep their names on the new page, unless `_SECTIONS` lists them."""

_SECTIONS: Final = {
    "compatibility.md#trials": "trials.md",
    "doctor.md#finding-a-cause-with-vipring-doctor": "status.md#doctor",
    "failover.md#what-happens-when-a-node-dies": "failover.md",
    "first-service.md#rehearse-without-a-cluster": "try.md#rehearse-an-installation",
    "helm.md#move-from-metallbs-helm-release": "helm.md",
    "helm.md#with-layer-2-alone": "guide/from-metallb.md#go-back-to-metallb",
    "install.md#1-bring-the-image-to-the-nodes": "install.md#bring-the-image-to-the-nodes",
    "install.md#2-install": "guide/install.md#install-the-chart",
    "install.md#installation": "guide/install.md",
    "install.md#the-command-line": "guide/install.md#install-the-command-line",
    "limits.md#limits": "limits.md",
    "operate.md#drain-the-node-first": "guide/routine-tasks.md#let-every-drain-move-the-addresses",
    "operate.md#operating-vipring": "guide/routine-tasks.md",
    "operate.md#replace-or-remove-a-node": "guide/routine-tasks.md#replace-or-remove-a-node",
    "recommended.md#add-the-reporter": "guide/websites.md#2-turn-on-the-reporter",
    "recommended.md#check-the-result": "guide/websites.md#check-the-result",
    "recommended.md#configure-the-ingress-controller": (
        "guide/websites.md#3-let-the-ingress-controller-repeat-failed-requests"
    ),
    "recommended.md#the-recommended-set-up": "guide/websites.md",
    "reference/configmap.md#keys-and-errors-of-the-configmap": "configmap.md#keys",
    "services.md#using-services": "guide/services.md",
    "status.md#status-and-diagnosis": "status.md",
    "trouble.md#troubleshooting": "guide/troubleshooting.md",
    "upgrade.md#upgrading": "guide/upgrade.md",
    "website.md#the-reporter-a-website-that-survives-a-nodes-death": "website.md",
}


def current_place(page: str, anchor: str) -> tuple[str, str]:
    """Return today's page and anchor for a name of any release. An empty anchor stands for the whole page."""
    if place := _SECTIONS.get(f"{page}#{anchor}"):
        new_page, _, new_anchor = place.partition("#")
        return new_page, new_anchor
    new_page, _, first_section = _PAGES.get(page, page).partition("#")
    return new_page, anchor or first_section
