{{- /* The roles of manifests/viewer.yaml, bound to the subjects in rbac.viewers. */}}
{{- $v := include "vipring.values" . | fromJson }}
{{- if and $v.rbac.create $v.rbac.viewers }}
{{- range $kind := list "ClusterRole" "Role" }}
{{- $metadata := include "vipring.metadata" (list $ "" (print (include "vipring.fullname" $) "-viewer") nil nil) | fromYaml }}
{{- if eq $kind "ClusterRole" }}{{ $_ := unset $metadata "namespace" }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
{{ include (printf "vipring.rules.%s.viewer" $kind) $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ quote $metadata.name }}
subjects: {{- toYaml $v.rbac.viewers | nindent 0 }}
{{- end }}
{{- end }}
