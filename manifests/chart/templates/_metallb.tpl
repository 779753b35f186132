{{/*
The named templates with which a parent of MetalLB's chart may name and label its own objects, such as its pools.
They must give MetalLB's results, or the move to vipring would rename those objects and prune the old ones.

This chart's own objects do not use them, because a parent may define templates of the same names.
Nor do they call vipring.name or vipring.fullname, which treat the word "vipring" specially.
*/}}

{{- define "metallb.name" -}}
{{- include "vipring.shortened" (coalesce .Values.nameOverride .Chart.Name) -}}
{{- end -}}

{{- define "metallb.fullname" -}}
{{- $chart := coalesce .Values.nameOverride .Chart.Name -}}
{{- $words := contains $chart .Release.Name | ternary (list .Release.Name) (list .Release.Name $chart) -}}
{{- include "vipring.shortened" (coalesce .Values.fullnameOverride (join "-" $words)) -}}
{{- end -}}

{{- define "metallb.chart" -}}
{{- include "vipring.shortened" (list .Chart.Name .Chart.Version | join "-" | replace "+" "_") -}}
{{- end -}}

{{- define "metallb.selectorLabels" -}}
{{- dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/name" (include "metallb.name" .) | toYaml -}}
{{- end -}}

{{- define "metallb.labels" -}}
{{- $labels := include "metallb.selectorLabels" . | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .Release.Service -}}
{{- $_ := set $labels "helm.sh/chart" (include "metallb.chart" .) -}}
{{- with .Chart.AppVersion }}{{ $_ := set $labels "app.kubernetes.io/version" . }}{{ end -}}
{{- toYaml $labels -}}
{{- end -}}

{{/* Cuts a text to the length of a label's value. */}}
{{- define "vipring.shortened" -}}
{{- substr 0 63 . | trimSuffix "-" -}}
{{- end -}}
