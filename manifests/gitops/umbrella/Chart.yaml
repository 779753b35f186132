# Moves a chart that depends on MetalLB's to vipring (docs/reference/gitops.md).
# In your Chart.yaml, change only the marked lines. Then run `helm dependency update`.
apiVersion: v2
name: network
version: 1.1.0    # changed, because Flux upgrades only to a new version
dependencies:
- name: metallb
  repository: oci://registry.example/you/charts    # changed
  version: 0.12.0    # changed
