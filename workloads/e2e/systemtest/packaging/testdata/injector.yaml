# Adds a sidecar that never ends to the pods of one namespace, unless they opt out as they would of Istio's.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: injector}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: sidecar}}
    objectSelector: {matchExpressions: [{key: sidecar.istio.io/inject, operator: NotIn, values: ["false"]}]}
  failurePolicy: Fail
  reinvocationPolicy: Never
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          [JSONPatch{op: "add", path: "/spec/containers/-", value: {"name": "proxy", "image": "localhost/pause:1"}},
           JSONPatch{op: "copy", from: "/spec/containers/0/securityContext", path: "/spec/containers/1/securityContext"}] +
          (object.metadata.labels[?"native"].orValue("") != "yes" ? [] :
          [JSONPatch{op: "add", path: "/spec/containers/1/restartPolicy", value: "Always"},
           JSONPatch{op: "add", path: "/spec/initContainers", value: []},
           JSONPatch{op: "move", from: "/spec/containers/1", path: "/spec/initContainers/-"}])
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: injector}
spec: {policyName: injector}
