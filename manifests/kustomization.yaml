# A base for kustomize. The ring's Secret is not part of it: add the base secret-job, or create it once, as vipring.yaml says.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- crds.yaml
- vipring.yaml
