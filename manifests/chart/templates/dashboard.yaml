{{- $dashboard := (include "vipring.values" . | fromJson).prometheus.dashboard }}
{{- if $dashboard.enabled }}
{{- $name := print (include "vipring.fullname" .) "-dashboard" }}
{{- $metadata := include "vipring.metadata" (list . "" $name $dashboard.labels $dashboard.annotations) | fromYaml }}
{{- with $dashboard.namespace }}{{ $_ := set $metadata "namespace" . }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data:
  vipring.json: |
    {{- include "vipring.monitoringFile" (list . "dashboard.json") | trim | nindent 4 }}
{{- end }}
