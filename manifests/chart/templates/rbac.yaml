{{- $v := include "vipring.values" . | fromJson }}
{{- $suffixes := dict
  "speaker" (dict "ClusterRole" ":speaker" "Role" "-pod-lister")
  "controller" (dict "ClusterRole" ":controller" "Role" "-controller")
  "reporter" (dict "ClusterRole" ":reporter" "Role" "-reporter")
}}
{{- range $part, $roles := $suffixes }}
{{- if and $v.rbac.create (index $v $part).enabled }}
{{- range $kind, $suffix := $roles }}
{{- $metadata := include "vipring.metadata" (list $ $part (print (include "vipring.fullname" $) $suffix) nil nil) | fromYaml }}
{{- if eq $kind "ClusterRole" }}{{ $_ := unset $metadata "namespace" }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
{{ include (printf "vipring.rules.%s.%s" $kind $part) $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ quote $metadata.name }}
subjects:
- kind: ServiceAccount
  name: {{ include "vipring.serviceAccount" (list $ $part) | quote }}
  namespace: {{ quote $.Release.Namespace }}
{{- end }}
{{- end }}
{{- end }}
