# The legacy ConfigMap (docs/reference/configmap.md). New installations use example-resources.yaml instead: do not apply both.
# Replace the range with free addresses from the subnet of your nodes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: config
  namespace: metallb-system
data:
  config: |
    address-pools:
    - name: default
      protocol: layer2
      addresses:
      - 192.168.1.240-192.168.1.250
