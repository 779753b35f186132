{{- $v := include "vipring.values" . | fromJson }}
{{- if $v.networkpolicies.enabled }}
{{- if $v.networkpolicies.defaultDeny }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "vipring.metadata" (list . "" "default-deny" nil nil) | nindent 2 }}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "vipring.metadata" (list . "controller" "controller" nil nil) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "vipring.selector" (list . "controller") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{protocol: TCP, port: monitoring}{{ if $v.prometheus.secureMetricsPort }}, {protocol: TCP, port: metricshttps}{{ end }}]
  # Only MetalLB's controller has this port. On the way back, it runs under this policy until Helm's last step.
  - ports: [{protocol: TCP, port: webhook-server}]
  egress:
  - ports: [{protocol: TCP, port: {{ $v.networkpolicies.apiPort }}}]
{{- if $v.reporter.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "vipring.metadata" (list . "reporter" "reporter" nil nil) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "vipring.selector" (list . "reporter") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{protocol: TCP, port: monitoring}{{ if $v.prometheus.secureMetricsPort }}, {protocol: TCP, port: metricshttps}{{ end }}]
  # Besides the API server and the speakers, it probes the Pods of any Service on their own ports.
  egress:
  - ports: [{protocol: TCP}]
{{- end }}
{{- end }}
