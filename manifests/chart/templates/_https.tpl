{{/* What a container needs to serve /metrics by HTTPS. Each template takes (list $ PART), and adds nothing for HTTPS without that port. */}}

{{- define "vipring.https.args" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- if $v.prometheus.secureMetricsPort }}
{{- range $key, $flag := dict "minVersion" "min-version" "cipherSuites" "cipher-suites" "curvePreferences" "curve-preferences" }}
{{- with index $v.tls $key }}
- {{ printf "--tls-%s=%v" $flag . | quote }}
{{- end }}
{{- end }}
{{- if include "vipring.https.volume" . }}
- --metrics-cert-dir=/etc/metrics
{{- end }}
{{- end }}
{{- with include "vipring.metrics.flag" . }}
- {{ . }}
{{- end }}
{{- end -}}

{{- define "vipring.https.env" -}}
{{- with (include "vipring.values" (first .) | fromJson).prometheus.secureMetricsPort }}
- {name: VIPRING_SECURE_METRICS_PORT, value: {{ quote . }}}
{{- end }}
{{- end -}}

{{- define "vipring.https.port" -}}
{{- with (include "vipring.values" (first .) | fromJson).prometheus.secureMetricsPort }}
- {name: metricshttps, containerPort: {{ . }}}
{{- end }}
{{- end -}}

{{/* It is optional, because a missing Secret must not keep the Pod from starting. */}}
{{- define "vipring.https.volume" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- with and $v.prometheus.secureMetricsPort (index $v.tls (print (last .) "MetricsTLSSecret")) }}
- name: metrics-certs
  secret: {secretName: {{ quote . }}, optional: true}
{{- end }}
{{- end -}}

{{- define "vipring.https.mount" -}}
{{- if include "vipring.https.volume" . }}
- {name: metrics-certs, mountPath: /etc/metrics, readOnly: true}
{{- end }}
{{- end -}}
