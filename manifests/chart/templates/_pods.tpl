{{/* What the Pods of speaker, controller and reporter share. Each template takes (list $ PART), unless it says otherwise. */}}

{{/* An upgrade relies on the label part-of, so the user's value of it goes only to the Pods. */}}
{{- define "vipring.workloadMetadata" -}}
{{- $labels := omit (index (include "vipring.values" (first .) | fromJson) (last .)).labels "app.kubernetes.io/part-of" -}}
{{- /* Flux, Argo CD and `helm template` show no NOTES. The Pods lack this annotation, so a change of it restarts none. */ -}}
{{- $annotations := dict -}}
{{- with include "vipring.ignored" (first .) }}{{ $_ := set $annotations "vipring.io/ignored-values" . }}{{ end -}}
{{- /* This record outlasts the address's Service, so that a refusal can tell a restored address from a new one. */ -}}
{{- with and (eq (last .) "controller") (include "vipring.values" (first .) | fromJson).apiServer.address -}}
  {{- $_ := set $annotations "vipring.io/api-address" . -}}
{{- end -}}
{{- include "vipring.metadata" (list (first .) (last .) (print (include "vipring.fullname" (first .)) "-" (last .)) $labels $annotations) -}}
{{- end -}}

{{- define "vipring.podMetadata" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- $part := index $v (last .) -}}
{{- /* The labels of manifests/vipring.yaml, so that the manual's commands work. */ -}}
{{- $labels := dict "app" "metallb" "component" (last .) -}}
{{- range $key, $value := $part.labels }}{{ $_ := set $labels $key (toString $value) }}{{ end -}}
{{- $annotations := $part.podAnnotations -}}
{{- if $v.prometheus.scrapeAnnotations }}{{ $_ := set $annotations "prometheus.io/scrape" "true" }}{{ end -}}
{{- if hasKey $annotations "prometheus.io/scrape" -}}
  {{- if include "vipring.metrics.open" . -}}
    {{- $_ := set (unset $annotations "prometheus.io/scheme") "prometheus.io/port" (toString $v.prometheus.metricsPort) -}}
  {{- else if $v.prometheus.secureMetricsPort -}}
    {{- $_ := set (set $annotations "prometheus.io/scheme" "https") "prometheus.io/port" (toString $v.prometheus.secureMetricsPort) -}}
  {{- else -}}
    {{- $_ := unset $annotations "prometheus.io/scrape" -}}
  {{- end -}}
{{- end -}}
labels: {{- merge (include "vipring.selector" . | fromYaml) $labels | toYaml | nindent 2 }}
{{- with $annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The fields of a Pod's spec that say where and as whom it runs, but for affinity, priority and service account. */}}
{{- define "vipring.podSettings" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- $part := index $v (last .) -}}
{{- $tolerations := list -}}
{{- if $part.tolerateMaster -}}
  {{- range list "master" "control-plane" -}}
    {{- $tolerations = append $tolerations (dict "key" (print "node-role.kubernetes.io/" .) "operator" "Exists" "effect" "NoSchedule") -}}
  {{- end -}}
{{- end -}}
nodeSelector: {{- mergeOverwrite (dict "kubernetes.io/os" "linux") $part.nodeSelector | toYaml | nindent 2 }}
{{- with concat $tolerations $part.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $v.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $part.runtimeClassName }}
runtimeClassName: {{ quote . }}
{{- end }}
{{- with (eq (last .) "speaker" | ternary $v.speaker $v.controller).securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The first arguments of the container. */}}
{{- define "vipring.args" -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
- {{ last . }}
- --port={{ $v.prometheus.metricsPort }}
- --config=config
{{- with (index $v (last .)).logLevel }}
- --log-level={{ . }}
{{- end }}
{{- with $v.loadBalancerClass }}
- --lb-class={{ . }}
{{- end }}
{{- end -}}

{{/* Ports, probes, resources, mounts and privileges of a controller's or reporter's container. */}}
{{- define "vipring.deploymentContainer" -}}
ports:
- {name: monitoring, containerPort: {{ (include "vipring.values" (first .) | fromJson).prometheus.metricsPort }}}
{{- include "vipring.https.port" . }}
startupProbe:
  httpGet: {path: /healthz, port: monitoring}
  periodSeconds: 1
  timeoutSeconds: 2
  failureThreshold: 180
livenessProbe:
  httpGet: {path: /healthz, port: monitoring}
  initialDelaySeconds: 10
  periodSeconds: 10
  timeoutSeconds: 2
  failureThreshold: 3
readinessProbe:
  httpGet: {path: /readyz, port: monitoring}
  initialDelaySeconds: 1
  periodSeconds: 5
  timeoutSeconds: 2
  failureThreshold: 3
resources: {{- include "vipring.resources" . | nindent 2 }}
{{- with include "vipring.https.mount" . }}
volumeMounts: {{- . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* Takes a part's values. The strategy of a Deployment whose old Pods stay until new ones are ready. */}}
{{- define "vipring.surge" -}}
type: RollingUpdate
rollingUpdate:
  maxSurge: 100%
  {{- /* A required anti-affinity may leave no node for a new Pod until an old one has gone. */}}
  maxUnavailable: {{ if (.affinity.podAntiAffinity).requiredDuringSchedulingIgnoredDuringExecution }}1{{ else }}0{{ end }}
{{- end -}}

{{/* The container's resources, by the rules of `vipring migrate`. */}}
{{- define "vipring.resources" -}}
{{- $shipped := index (dict
  "speaker" (dict "requests" (dict "cpu" "50m" "memory" "100Mi") "limits" (dict "memory" "256Mi"))
  "controller" (dict "requests" (dict "cpu" "20m" "memory" "80Mi") "limits" (dict "memory" "512Mi"))
  "reporter" (dict "requests" (dict "cpu" "50m" "memory" "100Mi") "limits" (dict "memory" "512Mi"))
) (last .) -}}
{{- $v := include "vipring.values" (first .) | fromJson -}}
{{- $resources := (index $v (last .)).resources | default $shipped -}}
{{- /* Kubernetes takes a limit for a missing request. So a limit that rises or goes stays as the request. */ -}}
{{- $implied := dict -}}
{{- with $limits := $resources.limits -}}
  {{- if and $v.raiseMemoryLimits $limits.memory (lt (include "vipring.quantity" $limits.memory | float64) (include "vipring.quantity" $shipped.limits.memory | float64)) -}}
    {{- $_ := set $implied "memory" $limits.memory -}}
    {{- $_ := set $limits "memory" $shipped.limits.memory -}}
  {{- end -}}
{{- end -}}
{{- if eq (last .) "speaker" -}}
  {{- $_ := set $implied "cpu" (($resources.limits).cpu | default $shipped.requests.cpu) -}}
  {{- $_ := unset ($resources.limits | default dict) "cpu" -}}
{{- end -}}
{{- if $implied -}}
  {{- $_ := set $resources "requests" ($resources.requests | default dict) -}}
  {{- include "vipring.fill" (list $resources.requests $implied) -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{/* Takes a quantity, and gives its bytes or cores. Units that are not listed are larger ones. */}}
{{- define "vipring.quantity" -}}
{{- $number := regexFind "^[0-9.]+(e[+]?[0-9]+)?" (toString .) -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf $number (get $units (trimPrefix $number (toString .)) | default 1e12) -}}
{{- end -}}
