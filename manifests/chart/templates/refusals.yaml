{{- $reasons := include "vipring.refusals.values" . }}
{{- if .Release.IsUpgrade }}
{{- $reasons = print $reasons (include "vipring.refusals.cluster" .) (include "vipring.refusals.helmChart" .) }}
{{- end }}
{{- with trim $reasons }}
{{- fail (print "nothing was changed, because:\n" .) }}
{{- end }}
