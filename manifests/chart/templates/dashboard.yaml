{{- $v := include "vipring.values" . | fromJson }}
{{- $dashboard := $v.prometheus.dashboard }}
{{- if $dashboard.enabled }}
{{- $name := print (include "vipring.fullname" .) "-dashboard" }}
{{- $metadata := include "vipring.metadata" (list . "" $name $dashboard.labels $dashboard.annotations) | fromYaml }}
{{- with $dashboard.namespace }}{{ $_ := set $metadata "namespace" . }}{{ end }}
{{- $board := include "vipring.monitoringFile" (list . "dashboard.json") }}
{{- /* Speakers know of the reporter only with --reset-connections, but the chart always does. */}}
{{- if $v.reporter.enabled }}
  {{- $board = regexReplaceAll "vipring_reporter_installed([{][^}]*[}]) == 1" $board "vipring_speaker_ready${1}" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data:
  vipring.json: |
    {{- $board | trim | nindent 4 }}
{{- end }}
