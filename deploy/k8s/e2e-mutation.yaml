# The policy with which e2e.sh changes new pods, as a platform does. The script replaces the words in capitals.
apiVersion: VERSION
kind: MutatingAdmissionPolicy
metadata:
  name: RUN
  labels: {apiary/e2e: RUN}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector: {matchLabels: {apiary/mutated: RUN}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[PATCHES]"}}]
---
apiVersion: VERSION
kind: MutatingAdmissionPolicyBinding
metadata:
  name: RUN
  labels: {apiary/e2e: RUN}
spec: {policyName: RUN}
