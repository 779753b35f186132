apiVersion: v2
name: vipring
description: Load balancer for bare-metal Kubernetes. Installs vipring, or takes over a release of MetalLB's chart.
type: application
keywords: [load-balancer, bare-metal, metallb, arp, bgp]
# Both follow vipring/__init__.py.
version: 0.12.0
appVersion: v0.12.0
