{{- $v := include "vipring.values" . | fromJson }}
{{- range $name := list "speaker" "controller" "reporter" }}
{{- $part := index $v $name }}
{{- if $part.enabled }}
{{- if $part.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "vipring.metadata" (list $ $name (include "vipring.serviceAccount" (list $ $name)) nil $part.serviceAccount.annotations) | nindent 2 }}
{{- end }}
---
{{ include (print "vipring." $name) $ }}
{{- end }}
{{- end }}
{{- if $v.reporter.enabled }}
---
# The reporter writes its data. It has none here, so an upgrade keeps them.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "vipring.metadata" (list . "reporter" "vipring-marked-pods" nil nil) | nindent 2 }}
{{- end }}
{{- if and $v.speaker.enabled (not $v.speaker.excludeInterfaces.enabled) }}
---
# Replaces the speaker's built-in list.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "vipring.metadata" (list . "speaker" (print (include "vipring.fullname" .) "-interfaces") nil nil) | nindent 2 }}
data:
  excludel2.yaml: "announcedInterfacesToExclude: []"
{{- end }}
