# Lets the Prometheus Operator scrape the Pods of vipring.yaml and reporter.yaml. Add the labels that your Prometheus selects.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vipring
  namespace: metallb-system
  labels: {app: metallb}
spec:
  # The job is named metallb, as MetalLB's own alerts expect.
  jobLabel: app
  selector:
    matchLabels: {app: metallb}
  podMetricsEndpoints:
  - port: monitoring
    # The login: each Pod asks for its own UID.
    relabelings:
    - {action: replace, sourceLabels: [__meta_kubernetes_pod_uid], targetLabel: __param_uid}
