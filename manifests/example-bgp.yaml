# A BGP router and a pool in the legacy ConfigMap (docs/reference/configmap.md). docs/reference/bgp.md shows the same with resources.
# The addresses can come from any free range.
apiVersion: v1
kind: ConfigMap
metadata:
  name: config
  namespace: metallb-system
data:
  config: |
    peers:
    - peer-address: 10.0.0.1
      peer-asn: 64501
      my-asn: 64500
    address-pools:
    - name: default
      protocol: bgp
      addresses:
      - 198.51.100.0/24
