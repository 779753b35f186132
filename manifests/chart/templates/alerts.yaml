{{- /* The rules are those of files/alerts.yaml. This template only applies the values to them. */}}
{{- $v := include "vipring.values" . | fromJson }}
{{- $rules := $v.prometheus.prometheusRule }}
{{- if $rules.enabled }}
{{- $fullname := include "vipring.fullname" . }}
{{- /* A job is named by the label app.kubernetes.io/name, by a Service, or by a PodMonitor and its namespace. */}}
{{- $job := printf `job=~"%s|(%s/)?%s.*"` (include "vipring.name" .) .Release.Namespace $fullname }}
{{- $file := include "vipring.monitoringFile" (list . "alerts.yaml") | replace `job=~".+"` $job | fromYaml }}
{{- $known := dict }}
{{- range $file.groups }}{{ range .rules }}{{ $_ := set $known .alert . }}{{ end }}{{ end }}

{{- /* Pairs of a rule and its values. */}}
{{- $metallb := list
  (list $known.MetalLBStaleConfig $rules.staleConfig)
  (list $known.MetalLBConfigNotLoaded $rules.configNotLoaded)
  (list $known.MetalLBAddressPoolExhausted $rules.addressPoolExhausted)
}}
{{- $usage := $rules.addressPoolUsage }}
{{- range $usage.thresholds }}
  {{- $rule := toJson $known.MetalLBAddressPoolUsage75Percent | replace "75" (toString .percent) | fromJson }}
  {{- $_ := unset $rule.labels "severity" }}
  {{- $metallb = append $metallb (list $rule (dict "enabled" $usage.enabled "labels" .labels "excludePools" $usage.excludePools)) }}
{{- end }}
{{- $metallb = append $metallb (list $known.MetalLBBGPSessionDown $rules.bgpSessionDown) }}

{{- $off := $rules.vipringAlerts.disabled }}
{{- range $off }}
  {{- if not (and (hasKey $known .) (hasPrefix "Vipring" .)) }}
    {{- fail (printf "prometheus.prometheusRule.vipringAlerts.disabled: %q is not one of vipring's own alerts. docs/reference/metrics.md lists them." .) }}
  {{- end }}
{{- end }}
{{- /* Speakers know of the reporter only with --reset-connections, but the chart always does. */}}
{{- if $v.reporter.enabled }}
  {{- $_ := set $known.VipringNoReporter "expr" (replace "vipring_reporter_installed == 1" (printf "vipring_speaker_ready{%s}" $job) $known.VipringNoReporter.expr) }}
{{- end }}
{{- if not $v.speaker.enabled }}{{ $off = append $off "VipringNoSpeakers" }}{{ end }}
{{- if not $v.controller.enabled }}{{ $off = append $off "VipringNoLeader" }}{{ end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "vipring.metadata" (list . "" $fullname $rules.additionalLabels $rules.annotations) | nindent 2 }}
spec:
  groups:
  - name: {{ $fullname }}.rules
    rules:
    {{- range $metallb }}
    {{- if (last .).enabled }}
    {{- include "vipring.alert" (append . $rules.runbookURL) | nindent 4 }}
    {{- end }}
    {{- end }}
    {{- with $rules.extraAlerts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- if $rules.vipringAlerts.enabled }}
  {{- range $group := rest $file.groups }}
  {{- $kept := list }}
  {{- range $group.rules }}
    {{- if not (has .alert $off) }}{{ $kept = append $kept . }}{{ end }}
  {{- end }}
  {{- if $kept }}
  - name: {{ $fullname }}.{{ $group.name }}
    {{- with $group.interval }}
    interval: {{ . }}
    {{- end }}
    rules:
    {{- range $kept }}
    {{- include "vipring.alert" (list . $rules.vipringAlerts $rules.runbookURL) | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
