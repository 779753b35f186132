{{- /* The address of the API servers. The controller creates its EndpointSlice, so no upgrade or rollback empties that. */}}
{{- $v := include "vipring.values" . | fromJson }}
{{- with $v.apiServer.address }}
apiVersion: v1
kind: Service
metadata: {{- include "vipring.metadata" (list $ "" (include "vipring.apiService" $) nil (dict "metallb.io/loadBalancerIPs" .)) | nindent 2 }}
spec:
  type: LoadBalancer
  {{- with include "vipring.apiClass" $ }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  # Nodes with a working API server announce the address.
  externalTrafficPolicy: Local
  allocateLoadBalancerNodePorts: false
  ipFamilies: [{{ contains ":" . | ternary "IPv6" "IPv4" }}]
  ports:
  - {name: https, protocol: TCP, port: {{ int $v.apiServer.port }}}
  {{- range $v.apiServer.extraPorts }}
  - {name: tcp-{{ int . }}, protocol: TCP, port: {{ int . }}}
  {{- end }}
{{- end }}
