# Replaces MetalLB's config/native in Git. Run `vipring migrate` first (docs/reference/gitops.md).
# This command writes vipring.yaml, with a Job that creates the ring's Secret if it is missing:
#   vipring manifests --offline --secret-job --image registry.example/you/vipring:v0.12.0 > vipring.yaml
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Keep your pools, advertisements and peers in this list.
resources:
- vipring.yaml    # changed
# Keep your own patches too.
patches:
# Nodes with the label node.kubernetes.io/exclude-from-external-load-balancers announce nothing, as with MetalLB 0.14 and later.
# Write `true` instead if you ran 0.13, or passed --ignore-exclude-lb.
- target: {kind: DaemonSet, name: speaker}
  patch: |
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --ignore-exclude-lb=false
