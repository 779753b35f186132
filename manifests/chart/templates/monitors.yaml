{{- $v := include "vipring.values" . | fromJson }}
{{- $prometheus := $v.prometheus }}
{{- $fullname := include "vipring.fullname" . }}
{{- range $part := list "speaker" "controller" "reporter" }}
{{- if (index $v $part).enabled }}

{{- if $prometheus.podMonitor.enabled }}
{{- $monitor := $prometheus.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "vipring.metadata" (list $ $part (print $fullname "-" $part) $monitor.additionalLabels $monitor.annotations) | nindent 2 }}
spec:
  jobLabel: {{ quote $monitor.jobLabel }}
  namespaceSelector:
    matchNames: [{{ quote $.Release.Namespace }}]
  selector:
    matchLabels: {{- include "vipring.selector" (list $ $part) | nindent 6 }}
  podMetricsEndpoints:
  - port: {{ not $prometheus.plainMetrics | ternary "metricshttps" "monitoring" }}
    {{- include "vipring.endpoint" (list $ $monitor $monitor.tlsConfig) | nindent 4 }}
{{- end }}

{{- if $prometheus.serviceMonitor.enabled }}
{{- $monitor := $prometheus.serviceMonitor }}
{{- $own := index $monitor $part }}
{{- $labels := $own.additionalLabels }}
{{- if eq $part "reporter" }}
{{- /* MetalLB's values have labels only for the other two, and Prometheus often selects monitors by them. */}}
{{- $labels = $labels | default $monitor.controller.additionalLabels | default $monitor.speaker.additionalLabels }}
{{- end }}
{{- $service := printf "%s-%s-monitor-service" $fullname $part }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "vipring.metadata" (list $ $part (print $fullname "-" $part "-monitor") $labels $own.annotations) | nindent 2 }}
spec:
  jobLabel: {{ quote $monitor.jobLabel }}
  namespaceSelector:
    matchNames: [{{ quote $.Release.Namespace }}]
  selector:
    matchLabels:
      name: {{ quote $service }}
  endpoints:
  - port: {{ not $prometheus.plainMetrics | ternary "metricshttps" "metrics" }}
    honorLabels: true
    {{- include "vipring.endpoint" (list $ $monitor $own.tlsConfig) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ quote $service }}
  namespace: {{ quote $.Release.Namespace }}
  {{- /* The job is named by the label in jobLabel, or else by the Service. In MetalLB's chart, only the speakers' has that label. */}}
  labels:
    name: {{ quote $service }}
    {{- if eq $part "speaker" }}
    {{- include "vipring.labels" $ | nindent 4 }}
    {{- end }}
  {{- /* Annotations cannot give Prometheus a login, so they name only a port that needs none. */}}
  {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $prometheus.metricsPort) }}
  {{- with merge (dict) $own.annotations (include "vipring.metrics.open" (list $ $part) | empty | ternary dict $scrape) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  selector: {{- include "vipring.selector" (list $ $part) | nindent 4 }}
  ports:
  {{- if $prometheus.plainMetrics }}
  - {name: metrics, port: {{ $prometheus.metricsPort }}, targetPort: {{ $prometheus.metricsPort }}}
  {{- end }}
  {{- with $prometheus.secureMetricsPort }}
  - {name: metricshttps, port: {{ . }}, targetPort: {{ . }}}
  {{- end }}
{{- end }}

{{- end }}
{{- end }}

{{- if and $prometheus.rbacPrometheus (or $prometheus.podMonitor.enabled $prometheus.serviceMonitor.enabled) }}
{{- $metadata := include "vipring.metadata" (list . "" (print $fullname "-prometheus") nil nil) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [pods{{ if $prometheus.serviceMonitor.enabled }}, services, endpoints{{ end }}]
  verbs: [get, list, watch]
{{- if $prometheus.serviceMonitor.enabled }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $fullname }}-prometheus
subjects:
- kind: ServiceAccount
  name: {{ quote $prometheus.serviceAccount }}
  namespace: {{ quote $prometheus.namespace }}
{{- end }}
