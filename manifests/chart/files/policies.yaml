# Written by `make generate` from manifests/reporter.yaml.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metallb-system-reporter-pods
  labels: {app: metallb}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}
  matchConditions:
  - name: reporter
    expression: >-
      request.userInfo.username == 'system:serviceaccount:metallb-system:reporter'
      || request.userInfo.username.matches('^system:serviceaccount:.*:.*reporter')
      && ['create', 'delete'].filter(verb, authorizer.group('discovery.k8s.io').resource('endpointslices')
        .subresource('restricted').check(verb).allowed()) == ['create']
  variables:
  # Objects are compared key by key, which also covers the fields of later Kubernetes versions.
  - {name: meta, expression: dyn(object.metadata)}
  - {name: oldMeta, expression: dyn(oldObject.metadata)}
  - {name: status, expression: dyn(object.status)}
  - {name: oldStatus, expression: dyn(oldObject.status)}
  - {name: conditions, expression: "variables.status.?conditions.orValue([])"}
  - {name: oldConditions, expression: "variables.oldStatus.?conditions.orValue([])"}
  - {name: ready, expression: "variables.conditions.filter(c, c.type == 'Ready')"}
  - {name: oldReady, expression: "variables.oldConditions.filter(c, c.type == 'Ready')"}
  - name: marks
    expression: >-
      variables.oldReady.exists(c, c.status == 'True')
      && variables.ready.exists(c, c.status == 'False' && c.?reason.orValue('') == 'NodeDeclaredDead'
        && size(c.?message.orValue('')) <= 1024)
  - name: unmarks
    expression: >-
      variables.oldReady.exists(c, c.status == 'False' && c.?reason.orValue('') == 'NodeDeclaredDead')
      && variables.ready.exists(c, c.status == 'True' && c.?reason.orValue('') == 'NodeAnswersAgain' && !has(c.message))
  - {name: label, expression: "variables.oldMeta.?labels[?'vipring.io/mark-unready'].orValue('')"}
  - {name: spec, expression: dyn(oldObject.spec)}
  - {name: hostPaths, expression: "variables.spec.?volumes.orValue([]).filter(v, has(v.hostPath)).map(v, v.name)"}
  validations:
  # Through pods/status, a client can also change labels, owners and finalizers.
  - message: "vipring-reporter: a Pod's metadata must not change"
    expression: >-
      [variables.meta, variables.oldMeta].all(side, side.all(k,
        k == 'managedFields' || variables.meta[?k] == variables.oldMeta[?k]))
  - message: "vipring-reporter: of a Pod's status, only the condition Ready may change"
    expression: >-
      [variables.status, variables.oldStatus].all(side, side.all(k,
        k == 'conditions' || variables.status[?k] == variables.oldStatus[?k]))
      && variables.conditions.filter(c, c.type != 'Ready') == variables.oldConditions.filter(c, c.type != 'Ready')
  - message: "vipring-reporter: of the condition Ready, only status, reason, message and lastTransitionTime may change"
    expression: >-
      size(variables.ready) == 1 && size(variables.oldReady) == 1
      && [variables.ready[0], variables.oldReady[0]].all(side, side.all(k,
        k in ['status', 'reason', 'message', 'lastTransitionTime'] || variables.ready[0][?k] == variables.oldReady[0][?k]))
  - message: >-
      vipring-reporter: Ready may only go from True to False with the reason NodeDeclaredDead and a message of up to 1024 characters,
      and from there to True with the reason NodeAnswersAgain and no message
    expression: variables.marks || variables.unmarks
  - message: "vipring-reporter: a mark may only be removed while ContainersReady is True"
    expression: >-
      !variables.unmarks || variables.oldConditions.exists(c, c.type == 'ContainersReady' && c.status == 'True')
  - message: "vipring-reporter: a mark may only be removed while all readiness gates are True"
    expression: >-
      !variables.unmarks || variables.spec.?readinessGates.orValue([]).all(g,
        variables.oldConditions.exists(c, c.type == g.conditionType && c.status == 'True'))
  # The rest limits only new marks. A mark can be removed whatever has become of the Pod's label or owner.
  - message: "vipring-reporter: a Pod with the label vipring.io/mark-unready=false must not be marked"
    expression: >-
      !variables.marks || variables.label != 'false'
  - message: "vipring-reporter: a Pod without a ReplicaSet needs the label vipring.io/mark-unready=true"
    expression: >-
      !variables.marks || variables.label == 'true'
      || variables.oldMeta.?ownerReferences.orValue([]).exists(o,
        o.?controller.orValue(false) && o.apiVersion == 'apps/v1' && o.kind == 'ReplicaSet')
  - message: "vipring-reporter: a Pod with a volume claim needs the label vipring.io/mark-unready=true"
    expression: >-
      !variables.marks || variables.label == 'true'
      || !variables.spec.?volumes.orValue([]).exists(v, has(v.persistentVolumeClaim) || has(v.ephemeral))
  - message: "vipring-reporter: a Pod with a writable host path needs the label vipring.io/mark-unready=true"
    expression: >-
      !variables.marks || variables.label == 'true' || size(variables.hostPaths) == 0
      || ['containers', 'initContainers'].all(kind, variables.spec[?kind].orValue([]).all(c,
        c.?volumeMounts.orValue([]).all(m, m.?readOnly.orValue(false) || !(m.name in variables.hostPaths))))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metallb-system-reporter-endpointslices
  labels: {app: metallb}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [discovery.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [endpointslices]}
  matchConditions:
  - name: reporter
    expression: >-
      request.userInfo.username == 'system:serviceaccount:metallb-system:reporter'
      || request.userInfo.username.matches('^system:serviceaccount:.*:.*reporter')
      && ['create', 'delete'].filter(verb, authorizer.group('discovery.k8s.io').resource('endpointslices')
        .subresource('restricted').check(verb).allowed()) == ['create']
  variables:
  - {name: slice, expression: dyn(object)}
  - {name: oldSlice, expression: dyn(oldObject)}
  - {name: meta, expression: dyn(object.metadata)}
  - {name: oldMeta, expression: dyn(oldObject.metadata)}
  # A slice without endpoints may have null here.
  - {name: endpoints, expression: "variables.slice.?endpoints.orValue(null) == null ? [] : variables.slice.endpoints"}
  - {name: oldEndpoints, expression: "variables.oldSlice.?endpoints.orValue(null) == null ? [] : variables.oldSlice.endpoints"}
  - {name: digits, expression: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]"}
  validations:
  - message: "vipring-reporter: only the EndpointSlices of Kubernetes' own controller may change"
    expression: >-
      variables.oldMeta.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('') == 'endpointslice-controller.k8s.io'
  - message: "vipring-reporter: of an EndpointSlice, only the endpoints may change"
    expression: >-
      [variables.meta, variables.oldMeta].all(side, side.all(k,
        k in ['managedFields', 'generation'] || variables.meta[?k] == variables.oldMeta[?k]))
      && [variables.slice, variables.oldSlice].all(side, side.all(k,
        k in ['metadata', 'endpoints'] || variables.slice[?k] == variables.oldSlice[?k]))
  # The CEL of Kubernetes 1.30 has no loop with an index. Three digits count to 1000, the API's limit for a slice.
  - message: "vipring-reporter: of an endpoint, only the conditions ready and serving may change"
    expression: >-
      size(variables.endpoints) == size(variables.oldEndpoints) && size(variables.endpoints) <= 1000
      && variables.digits.all(a, variables.digits.all(b, 100 * a + 10 * b >= size(variables.endpoints)
        || variables.digits.map(c, 100 * a + 10 * b + c).all(i, i >= size(variables.endpoints)
          || variables.endpoints[i] == variables.oldEndpoints[i]
          || [variables.endpoints[i], variables.oldEndpoints[i]].all(side,
            side.all(k, k == 'conditions' || variables.endpoints[i][?k] == variables.oldEndpoints[i][?k])
            && side.conditions.all(k, k in ['ready', 'serving']
              || variables.endpoints[i].conditions[?k] == variables.oldEndpoints[i].conditions[?k])))))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metallb-system-reporter-events
  labels: {app: metallb}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [events]}
  matchConditions:
  - name: reporter
    expression: >-
      request.userInfo.username == 'system:serviceaccount:metallb-system:reporter'
      || request.userInfo.username.matches('^system:serviceaccount:.*:.*reporter')
      && ['create', 'delete'].filter(verb, authorizer.group('discovery.k8s.io').resource('endpointslices')
        .subresource('restricted').check(verb).allowed()) == ['create']
  validations:
  # The old Event counts too, so that the account cannot overwrite those of others.
  - message: >-
      vipring-reporter: an Event must be a Warning NodeDeclaredDead or a Normal NodeAnswersAgain,
      about a Node, from the component vipring-reporter, and in the namespace default
    expression: >-
      request.namespace == 'default' && [dyn(object), dyn(oldObject)].all(e, e == null
        || e.?involvedObject.?kind.orValue('') == 'Node' && e.?source.?component.orValue('') == 'vipring-reporter'
        && e.?type.orValue('') + ' ' + e.?reason.orValue('') in ['Warning NodeDeclaredDead', 'Normal NodeAnswersAgain'])
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metallb-system-reporter-configmap
  labels: {app: metallb}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [configmaps]}
  matchConditions:
  - name: reporter
    expression: >-
      request.userInfo.username == 'system:serviceaccount:metallb-system:reporter'
      || request.userInfo.username.matches('^system:serviceaccount:.*:.*reporter')
      && ['create', 'delete'].filter(verb, authorizer.group('discovery.k8s.io').resource('endpointslices')
        .subresource('restricted').check(verb).allowed()) == ['create']
  variables:
  - {name: map, expression: dyn(object)}
  - {name: oldMap, expression: dyn(oldObject)}
  - {name: meta, expression: dyn(object.metadata)}
  - {name: oldMeta, expression: dyn(oldObject.metadata)}
  validations:
  - message: "vipring-reporter: of the ConfigMap, only the data may change"
    expression: >-
      [variables.meta, variables.oldMeta].all(side, side.all(k,
        k == 'managedFields' || variables.meta[?k] == variables.oldMeta[?k]))
      && [variables.map, variables.oldMap].all(side, side.all(k,
        k in ['metadata', 'data'] || variables.map[?k] == variables.oldMap[?k]))
