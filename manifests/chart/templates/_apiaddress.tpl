{{/*
Prints a line if the upgrade would take the API servers' address from its users.
It looks at all Services, because an upgrade that has lost its values may also have lost fullnameOverride.
*/}}
{{- define "vipring.refusals.apiAddressLost" -}}
{{- $v := include "vipring.values" . | fromJson -}}
{{- range $service := (lookup "v1" "Service" .Release.Namespace "").items }}
{{- if include "vipring.isApiService" (list $ $service) }}
  {{- $name := $service.metadata.name }}
  {{- $address := index $service.metadata.annotations "metallb.io/loadBalancerIPs" }}
  {{- $class := $service.spec.loadBalancerClass | default "" }}
  {{- $served := empty $v.loadBalancerClass | ternary (list "" "vipring.io/api-server") (list $v.loadBalancerClass) }}
  {{- $key := "apiServer.address" }}
  {{- $harm := "" }}
  {{- if or (not $v.apiServer.address) (ne $name (include "vipring.apiService" $)) }}
    {{- if include "vipring.wouldDelete" (list $ $service) }}{{ $harm = "delete" }}{{ end }}
  {{- else if not (has $class $served) }}
    {{- $key = "loadBalancerClass" }}
    {{- $harm = "stop serving" }}
  {{- else if and (ne (lower $address) (lower $v.apiServer.address)) (dig "status" "loadBalancer" "ingress" list $service) }}
    {{- /* An address that was never assigned has no users, so a typo can be corrected. */}}
    {{- $harm = "replace" }}
  {{- end }}
  {{- if $harm }}
  {{- $server := include "vipring.ownServer" (list $ $name) }}
{{ $key }}: the upgrade would {{ $harm }} the API servers' address {{ $address }}, and cut off all who use it. Keep the release's values, which `helm get values` shows. To remove the address on purpose, go through a server's own address: run `kubectl --server={{ $server }} delete service {{ $name }} -n {{ $.Release.Namespace }}`, and repeat this command with `--kube-apiserver={{ $server }} --no-hooks`.
  {{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* (list $ SERVICE): not empty if this release has made the live Service for the API servers' address, under any name. */}}
{{- define "vipring.isApiService" -}}
{{- $service := last . -}}
{{- $annotations := $service.metadata.annotations | default dict -}}
{{- if and
  (hasSuffix "-api" $service.metadata.name)
  (eq (get $annotations "meta.helm.sh/release-name") (first .).Release.Name)
  (hasKey $annotations "metallb.io/loadBalancerIPs")
  (not $service.spec.selector)
}}true{{ end -}}
{{- end -}}

{{/* (list $ NAME): the URL of a ready API server in the EndpointSlice NAME, or else a pattern for one. */}}
{{- define "vipring.ownServer" -}}
{{- $url := "https://NODE-IP:6443" -}}
{{- $slice := lookup "discovery.k8s.io/v1" "EndpointSlice" (first .).Release.Namespace (last .) -}}
{{- range $port := $slice.ports -}}
  {{- range $slice.endpoints -}}
    {{- if and (eq $port.name "https") (.conditions).ready -}}
      {{- $host := first .addresses -}}
      {{- $url = printf "https://%s:%d" (contains ":" $host | ternary (printf "[%s]" $host) $host) (int $port.port) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $url -}}
{{- end -}}
