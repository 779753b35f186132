# A second base for kustomize, beside the one above it. It creates the ring's Secret if that is missing (docs/reference/gitops.md#rebuild-a-cluster-from-git).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- job.yaml
