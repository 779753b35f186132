# An address pool, announced by ARP. Replace the range with free addresses from the subnet of your nodes.
# Apply crds.yaml first. docs/reference/resources.md describes all resources.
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
spec:
  ipAddressPools: [default]
