# Creates the ring's Secret with a random key, if it is missing. The account can neither read nor change a Secret.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: create-secret
  namespace: metallb-system
  labels: {app: metallb}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: create-secret
  namespace: metallb-system
  labels: {app: metallb}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]    # Kubernetes cannot limit this verb to a name
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: create-secret
  namespace: metallb-system
  labels: {app: metallb}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: create-secret
subjects:
- kind: ServiceAccount
  name: create-secret
  namespace: metallb-system
---
apiVersion: batch/v1
kind: Job
metadata:
  name: create-secret
  namespace: metallb-system
  labels: {app: metallb, component: create-secret}
  annotations:
    # A Job cannot be changed. So Kustomize adds a hash to its name, after all patches and images.
    internal.config.kubernetes.io/needsHashSuffix: enabled
    # Flux fills in its variables after that, so it may have to replace a Job of the same name.
    kustomize.toolkit.fluxcd.io/force: enabled
spec:
  # The finished Job stays, or Flux would run it again at every sync.
  # It does not give up, because a new cluster's network may take long to work.
  backoffLimit: 1000000
  template:
    metadata:
      labels:
        component: create-secret
        # With a proxy beside it, the Pod would never end.
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: create-secret
      restartPolicy: OnFailure
      nodeSelector:
        kubernetes.io/os: linux
      # Only preferred, so that your own image also runs on another architecture.
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      tolerations:
      - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: create-secret
        image: registry.invalid/vipring:v0.12.0
        imagePullPolicy: IfNotPresent
        args: [create-secret, --namespace=$(POD_NAMESPACE)]
        env:
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 20m, memory: 80Mi}
          limits: {memory: 256Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
