{{/*
Prints a line if the upgrade would take the API servers' address from its users.
It looks at all Services, because an upgrade that has lost its values may also have lost fullnameOverride.
With rbac.create=false, Helm may have few rights, so it reads only the Service that the live controller keeps.
*/}}
{{- define "vipring.refusals.apiAddressLost" -}}
{{- $v := include "vipring.values" . | fromJson -}}
{{- $services := list -}}
{{- if $v.rbac.create -}}
  {{- $services = (lookup "v1" "Service" .Release.Namespace "").items -}}
{{- else if contains "--api-service=" (toJson (lookup "apps/v1" "Deployment" .Release.Namespace (print (include "vipring.fullname" .) "-controller")).spec) -}}
  {{- $services = list (lookup "v1" "Service" .Release.Namespace (include "vipring.apiService" .)) | compact -}}
{{- end -}}
{{- range $service := $services }}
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
  {{- else if not (dig "status" "loadBalancer" "ingress" list $service) }}
    {{- /* An address that was never assigned has no users, so a typo can be corrected. */}}
  {{- else if ne (lower $address) (lower $v.apiServer.address) }}
    {{- $harm = "replace" }}
  {{- else if $port := include "vipring.droppedApiPort" (list $ $service) }}
    {{- $key = "apiServer.port, apiServer.extraPorts" }}
    {{- $harm = printf "close port %s of" $port }}
  {{- else if $pool := include "vipring.droppedApiPool" (list $ $service) }}
    {{- $key = "extraDeploy" }}
    {{- $harm = printf "delete the IPAddressPool %s with" $pool }}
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

{{/* (list $ SERVICE): a port that the chart has given the live Service, and that the values no longer have. */}}
{{- define "vipring.droppedApiPort" -}}
{{- $server := (include "vipring.values" (first .) | fromJson).apiServer -}}
{{- $kept := list (int $server.port) -}}
{{- range $server.extraPorts }}{{ $kept = append $kept (int .) }}{{ end -}}
{{- $dropped := "" -}}
{{- range (last .).spec.ports -}}
  {{- if and (regexMatch `^(https|tcp-[0-9]+)$` (toString .name)) (not (has (int .port) $kept)) }}{{ $dropped = int .port }}{{ end -}}
{{- end -}}
{{- $dropped -}}
{{- end -}}

{{/*
(list $ SERVICE): the name of the Service's pool, if that belongs to the release and extraDeploy no longer has any pool.
The pool of a dependency's release may come from the parent's templates, which this chart cannot see.
*/}}
{{- define "vipring.droppedApiPool" -}}
{{- $root := first . -}}
{{- $v := include "vipring.values" $root | fromJson -}}
{{- $name := get (last .).metadata.annotations "metallb.io/ip-allocated-from-pool" -}}
{{- $isDependency := contains "/charts/" $root.Template.BasePath -}}
{{- $served := $root.Capabilities.APIVersions.Has "metallb.io/v1beta1/IPAddressPool" -}}
{{- if and $name $served $v.rbac.create (not $isDependency) (not (contains "IPAddressPool" (toJson $v.extraDeploy))) -}}
  {{- $pool := lookup "metallb.io/v1beta1" "IPAddressPool" $root.Release.Namespace $name -}}
  {{- if include "vipring.wouldDelete" (list $root $pool) }}{{ $name }}{{ end -}}
{{- end -}}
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
