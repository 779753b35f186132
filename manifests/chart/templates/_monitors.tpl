{{/* (list $ MONITOR TLS_CONFIG): what the endpoints of a PodMonitor and a ServiceMonitor share. MONITOR is its values. */}}
{{- define "vipring.endpoint" -}}
{{- $monitor := index . 1 -}}
{{- $relabelings := $monitor.metricRelabelings -}}
{{- $prometheus := (include "vipring.values" (first .) | fromJson).prometheus -}}
{{- if $prometheus.frrk8sMetricNames -}}
  {{- $rename := dict "action" "replace" "sourceLabels" (list "__name__") "regex" "metallb_((?:bgp|bfd)_.*)" "targetLabel" "__name__" "replacement" "frrk8s_$1" -}}
  {{- /* frr-k8s names a router without brackets and port. " from ADDRESS" stays, because it tells sessions with one router apart. */ -}}
  {{- $peer := dict "action" "replace" "sourceLabels" (list "__name__" "peer") "regex" `frrk8s_\w+;\[?([^\] ]+)\]?:\d+((?: from .*)?)` "targetLabel" "peer" "replacement" "$1$2" -}}
  {{- $vrf := dict "action" "replace" "sourceLabels" (list "__name__" "vrf") "regex" `frrk8s_\w+;` "targetLabel" "vrf" "replacement" "default" -}}
  {{- $relabelings = concat (list $rename $peer $vrf) $relabelings -}}
{{- end -}}
{{- $ofTargets := $monitor.relabelings -}}
path: /metrics
{{- if $prometheus.plainMetrics }}
scheme: http
{{- /* The login. It comes first, because the user's rules may drop its source. */}}
{{- $ofTargets = prepend $ofTargets (dict "action" "replace" "sourceLabels" (list "__meta_kubernetes_pod_uid") "targetLabel" "__param_uid") }}
{{- else }}
scheme: https
tlsConfig: {{- toYaml (last .) | nindent 2 }}
authorization:
  credentials: {name: {{ include "vipring.fullname" (first .) }}-metrics-token, key: token}
{{- end }}
{{- with $monitor.interval }}
interval: {{ quote . }}
{{- end }}
{{- with $relabelings }}
metricRelabelings: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $ofTargets }}
relabelings: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* (list $ NAME): the text of a file of files/, with the metric names that the monitors give. */}}
{{- define "vipring.monitoringFile" -}}
{{- $text := (first .).Files.Get (print "files/" (last .)) -}}
{{- if (include "vipring.values" (first .) | fromJson).prometheus.frrk8sMetricNames -}}
  {{- $text = regexReplaceAll "metallb_(bgp|bfd)_" $text "frrk8s_${1}_" -}}
{{- end -}}
{{- $text -}}
{{- end -}}

{{/* (list RULE VALUES RUNBOOK): one item of a group's rules. VALUES may have labels and excludePools. */}}
{{- define "vipring.alert" -}}
{{- $rule := first . -}}
{{- $values := index . 1 -}}
{{- $finding := $rule.labels.finding -}}
{{- range $key, $value := $values.labels }}{{ $_ := set $rule.labels $key (toString $value) }}{{ end -}}
{{- with $values.excludePools }}{{ $_ := set $rule "expr" (replace `pool!~""` (printf "pool!~%q" .) $rule.expr) }}{{ end -}}
{{- $annotations := $rule.annotations -}}
{{- /* --reuse-values carries along the former default, which leads nowhere. */ -}}
{{- if and (last .) (not (hasPrefix "https://vipring.invalid/" (last .))) -}}
  {{- $_ := set $annotations "runbook_url" (printf "%s#%s" (last .) (lower $finding)) -}}
{{- end -}}
{{- /* Older versions of MetalLB's alerts have this annotation, and receivers may print it. */ -}}
{{- $_ := set $annotations "message" $annotations.summary -}}
{{- toYaml (list $rule) -}}
{{- end -}}
