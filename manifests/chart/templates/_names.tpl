{{/* Names and selectors are those of MetalLB's chart, so that an upgrade changes its objects in place. */}}

{{/* As a dependency with an alias, both charts are named by the alias. */}}
{{- define "vipring.name" -}}
{{- .Values.nameOverride | default (eq .Chart.Name "vipring" | ternary "metallb" .Chart.Name) | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "vipring.fullname" -}}
{{- $name := include "vipring.name" . -}}
{{- $alone := or (contains $name .Release.Name) (contains "vipring" .Release.Name) -}}
{{- .Values.fullnameOverride | default ($alone | ternary .Release.Name (printf "%s-%s" .Release.Name $name)) | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "vipring.secretName" -}}
{{- (.Values.speaker).secretName | default (printf "%s-memberlist" (include "vipring.fullname" .)) | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* The Service of the API servers' address, and its EndpointSlice. */}}
{{- define "vipring.apiService" -}}
{{- include "vipring.fullname" . | trunc 59 | trimSuffix "-" }}-api
{{- end -}}

{{/*
That Service's loadBalancerClass, if any. cluster/classes.py has the same name.
The field is immutable, so a live Service keeps its own. ownClass counts only where `lookup` does not work,
because --reuse-values carries the former default of false over. A lookup of a list is empty only there.
The live controller proves the same without the right to list.
*/}}
{{- define "vipring.apiClass" -}}
{{- $v := include "vipring.values" . | fromJson -}}
{{- $live := lookup "v1" "Service" .Release.Namespace (include "vipring.apiService" .) -}}
{{- if $v.loadBalancerClass -}}
  {{- $v.loadBalancerClass -}}
{{- else if $live -}}
  {{- $live.spec.loadBalancerClass | default "" -}}
{{- else if $v.apiServer.ownClass -}}
  vipring.io/api-server
{{- else if lookup "apps/v1" "Deployment" .Release.Namespace (print (include "vipring.fullname" .) "-controller") -}}
  vipring.io/api-server
{{- else if lookup "v1" "Service" .Release.Namespace "" -}}
  vipring.io/api-server
{{- end -}}
{{- end -}}

{{- define "vipring.image" -}}
{{- $image := (include "vipring.values" . | fromJson).image -}}
{{- $image.repository }}:{{ $image.tag | default .Chart.AppVersion -}}
{{- end -}}

{{/*
The labels of every object. By part-of and helm.sh/chart, an upgrade tells this chart's objects from MetalLB's.
So both say vipring, also where the chart is named metallb.
*/}}
{{- define "vipring.labels" -}}
app.kubernetes.io/name: {{ include "vipring.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/part-of: vipring
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: vipring-{{ .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* By these labels, speakers and reporters find the speakers. */}}
{{- define "vipring.speakerLabels" -}}
app.kubernetes.io/name={{ include "vipring.name" . }},app.kubernetes.io/component=speaker
{{- end -}}

{{/* Whose speakers run now: "ours", "other", or empty where there are none or `lookup` does not work. */}}
{{- define "vipring.liveSpeakers" -}}
{{- with lookup "apps/v1" "DaemonSet" .Release.Namespace (print (include "vipring.fullname" .) "-speaker") -}}
{{- eq (dig "metadata" "labels" "app.kubernetes.io/part-of" "" .) "vipring" | ternary "ours" "other" -}}
{{- end -}}
{{- end -}}

{{/*
"true" if the ServiceLB of k3s or RKE2 runs, which has a DaemonSet for each Service. Empty where `lookup` does not work.
A forbidden lookup would fail the release. So it looks only on k3s and RKE2, and only if Helm also creates the roles.
*/}}
{{- define "vipring.serviceLB" -}}
{{- $v := include "vipring.values" . | fromJson -}}
{{- $found := false -}}
{{- if and $v.rbac.create (.Capabilities.APIVersions.Has "k3s.cattle.io/v1") -}}
  {{- range (lookup "apps/v1" "DaemonSet" "kube-system" "").items -}}
    {{- $labels := .metadata.labels | default dict -}}
    {{- $found = or $found (hasKey $labels "svccontroller.k3s.cattle.io/svcname") (hasKey $labels "svccontroller.rke2.cattle.io/svcname") -}}
  {{- end -}}
{{- end -}}
{{- if $found }}true{{ end -}}
{{- end -}}

{{/* The templates below take (list $ PART), where PART is "speaker", "controller" or "reporter". */}}

{{- define "vipring.selector" -}}
app.kubernetes.io/name: {{ include "vipring.name" (first .) | quote }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "vipring.serviceAccount" -}}
{{- $account := (index (include "vipring.values" (first .) | fromJson) (last .)).serviceAccount -}}
{{- $account.name | default ($account.create | ternary (printf "%s-%s" (include "vipring.fullname" (first .)) (last .)) "default") -}}
{{- end -}}

{{/* (list $ PART NAME LABELS ANNOTATIONS): the metadata of an object in the release's namespace. PART may be empty. */}}
{{- define "vipring.metadata" -}}
{{- $labels := include "vipring.labels" (first .) | fromYaml -}}
{{- with index . 1 }}{{ $_ := set $labels "app.kubernetes.io/component" . }}{{ end -}}
{{- range $key, $value := index . 3 }}{{ $_ := set $labels $key (toString $value) }}{{ end -}}
name: {{ index . 2 | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- toYaml $labels | nindent 2 }}
{{- with index . 4 }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
