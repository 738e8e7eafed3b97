# Gives a pod with the label dns=dropped a name server that never responds, as under a NetworkPolicy. With dns=wildcard,
# the pod also searches a domain in which every name exists, as if its host did.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: resolvers}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
    objectSelector: {matchExpressions: [{key: dns, operator: In, values: [dropped, wildcard]}]}
  failurePolicy: Fail
  reinvocationPolicy: Never
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          object.metadata.labels.dns == "wildcard" ?
          [JSONPatch{op: "add", path: "/spec/dnsConfig", value: {"searches": ["wildcard.example.net"]}}] :
          [JSONPatch{op: "replace", path: "/spec/dnsPolicy", value: "None"},
           JSONPatch{op: "add", path: "/spec/dnsConfig", value: {"nameservers": ["10.244.255.53"], "searches": ["dns.svc.cluster.local"]}}]
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: resolvers}
spec: {policyName: resolvers}
