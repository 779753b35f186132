{{/* Who may read /metrics on the HTTP port (docs/decisions/133-login.md). */}}

{{/*
Takes the values, whose secureMetricsPort is settled. Sets prometheus.plainMetrics to true if the user has asked for metrics without a login,
to false if they are off that port, and otherwise to "login".
*/}}
{{- define "vipring.metrics.settle" -}}
{{- $prometheus := .prometheus -}}
{{- $plain := $prometheus.plainMetrics -}}
{{- if kindIs "invalid" $plain -}}
  {{- $monitored := or $prometheus.podMonitor.enabled $prometheus.serviceMonitor.enabled -}}
  {{- $asked := or $prometheus.scrapeAnnotations (and $monitored (not .rbac.create)) -}}
  {{- range list .speaker.podAnnotations .controller.podAnnotations .reporter.podAnnotations -}}
    {{- $byHTTPS := and $prometheus.secureMetricsPort (eq (toString (get . "prometheus.io/scheme")) "https") -}}
    {{- if and (eq (toString (get . "prometheus.io/scrape")) "true") (not $byHTTPS) }}{{ $asked = true }}{{ end -}}
  {{- end -}}
  {{- $plain = $asked | default "login" -}}
{{- else if not (or $plain $prometheus.secureMetricsPort) -}}
  {{- $plain = "login" -}}
{{- end -}}
{{- $_ := set $prometheus "plainMetrics" $plain -}}
{{- end -}}

{{/* The processes' flag. It is empty where the metrics need a login. */}}
{{- define "vipring.metrics.flag" -}}
{{- $plain := toString (include "vipring.values" . | fromJson).prometheus.plainMetrics -}}
{{- if and (ne $plain "false") (include "vipring.metrics.inherited" .) -}}
--plain-metrics
{{- else if ne $plain "login" -}}
--plain-metrics={{ $plain }}
{{- end -}}
{{- end -}}

{{/* Not empty if anybody can read the metrics. */}}
{{- define "vipring.metrics.open" -}}
{{- if has (include "vipring.metrics.flag" .) (list "--plain-metrics" "--plain-metrics=true") }}true{{ end -}}
{{- end -}}

{{/*
Not empty if prometheus.plainMetrics is unset, and this release replaces a MetalLB whose metrics need no login, or has done so.
Later upgrades recognise such a release by the flag without a value, which `vipring migrate` sets too.
It is empty where `lookup` does not work.
*/}}
{{- define "vipring.metrics.inherited" -}}
{{- $name := print (include "vipring.fullname" .) "-speaker" -}}
{{- with and (kindIs "invalid" (.Values.prometheus).plainMetrics) (lookup "apps/v1" "DaemonSet" .Release.Namespace $name) -}}
  {{- $container := toJson (first .spec.template.spec.containers) -}}
  {{- if contains `"args":["speaker"` $container -}}
    {{- if contains `"--plain-metrics"` $container }}true{{ end -}}
  {{- else if not (regexMatch `"(metricshttps|--port=(0|9120)|--host=(localhost|127\.0\.0\.1))"` $container) -}}
    true
  {{- end -}}
{{- end -}}
{{- end -}}
