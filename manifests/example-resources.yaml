# The addresses that vipring may give to Services. Use a free range of the network that your nodes are in.
# Needs crds.yaml. example-config.yaml says the same as a ConfigMap: apply one of the two.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: default
  namespace: metallb-system
spec:
  addresses:
  - 192.168.1.240-192.168.1.250
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  name: default
  namespace: metallb-system
