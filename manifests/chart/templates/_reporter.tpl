{{/* The reporter's Deployment. manifests/reporter.yaml has the reasons for its settings. */}}
{{- define "vipring.reporter" -}}
{{- $v := include "vipring.values" . | fromJson -}}
{{- $reporter := $v.reporter -}}
{{- $part := list . "reporter" -}}
{{- $own := dict
  "labels" (dict "vipring.io/mark-unready" "false" "sidecar.istio.io/inject" "false" "istio.io/dataplane-mode" "none")
  "annotations" (dict "linkerd.io/inject" "disabled")
-}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "vipring.workloadMetadata" $part | nindent 2 }}
spec:
  replicas: {{ $reporter.replicas }}
  revisionHistoryLimit: {{ int64 $v.reporter.revisionHistoryLimit }}
  strategy: {{- include "vipring.surge" $reporter | nindent 4 }}
  selector:
    matchLabels: {{- include "vipring.selector" $part | nindent 6 }}
  template:
    metadata: {{- merge $own (include "vipring.podMetadata" $part | fromYaml) | toYaml | nindent 6 }}
    spec:
      serviceAccountName: {{ include "vipring.serviceAccount" $part | quote }}
      {{- with $reporter.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: 10
      {{- include "vipring.podSettings" $part | nindent 6 }}
      {{- with $reporter.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector:
          matchLabels: {{- include "vipring.selector" $part | nindent 12 }}
        matchLabelKeys: [pod-template-hash]
      containers:
      - name: reporter
        image: {{ include "vipring.image" . | quote }}
        imagePullPolicy: {{ $v.image.pullPolicy }}
        args:
        - reporter
        - --port={{ $v.prometheus.metricsPort }}
        - --speaker-port={{ $v.prometheus.metricsPort }}
        {{- with $reporter.logLevel }}
        - --log-level={{ . }}
        {{- end }}
        {{- with include "vipring.https.args" $part }}{{ trim . | nindent 8 }}{{ end }}
        {{- range $reporter.extraArgs }}
        - {{ quote . }}
        {{- end }}
        env:
        - name: METALLB_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - name: VIPRING_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: METALLB_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: METALLB_ML_LABELS
          value: {{ include "vipring.speakerLabels" . | quote }}
        {{- with include "vipring.https.env" $part }}{{ trim . | nindent 8 }}{{ end }}
        {{- include "vipring.deploymentContainer" $part | nindent 8 }}
      {{- with include "vipring.https.volume" $part }}
      volumes: {{- trim . | nindent 6 }}
      {{- end }}
{{- end -}}
