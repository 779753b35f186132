{{/* Who may read /metrics on the HTTP port (docs/internals/processes.md#the-login). */}}

{{/*
Takes the values, whose secureMetricsPort is settled. Sets prometheus.plainMetrics to true if the user has asked for all metrics without a login,
to false if they are off that port, and otherwise to "login".
*/}}
{{- define "vipring.metrics.settle" -}}
{{- $prometheus := .prometheus -}}
{{- $plain := $prometheus.plainMetrics -}}
{{- if kindIs "invalid" $plain -}}
  {{- $monitored := or $prometheus.podMonitor.enabled $prometheus.serviceMonitor.enabled -}}
  {{- $asked := or $prometheus.scrapeAnnotations (and $monitored (not .rbac.create)) -}}
  {{- $plain = $asked | default "login" -}}
{{- else if not (or $plain $prometheus.secureMetricsPort) -}}
  {{- $plain = "login" -}}
{{- end -}}
{{- $_ := set $prometheus "plainMetrics" $plain -}}
{{- end -}}

{{/* (list $ PART): that process's flag. It is empty where the metrics need a login. A scrape annotation opens only its own Pods. */}}
{{- define "vipring.metrics.flag" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- $plain := toString $v.prometheus.plainMetrics -}}
{{- $annotations := (index $v (last .)).podAnnotations -}}
{{- $byHTTPS := and $v.prometheus.secureMetricsPort (eq (toString (get $annotations "prometheus.io/scheme")) "https") -}}
{{- $annotated := and (eq (toString (get $annotations "prometheus.io/scrape")) "true") (not $byHTTPS) -}}
{{- if and (ne $plain "false") (include "vipring.metrics.inherited" (first .)) -}}
--plain-metrics
{{- else if and (eq $plain "login") $annotated (kindIs "invalid" ((first .).Values.prometheus).plainMetrics) -}}
--plain-metrics=true
{{- else if ne $plain "login" -}}
--plain-metrics={{ $plain }}
{{- end -}}
{{- end -}}

{{/* (list $ PART): not empty if anybody can read that process's metrics. */}}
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
