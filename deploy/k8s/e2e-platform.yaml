# The rules of the platform in e2e-policies.sh. The script replaces the words in capitals.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: RUN
  labels: {apiary/e2e: RUN}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {apiary/e2e: RUN}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
    - {name: containers, expression: "object.spec.containers + object.spec.?initContainers.orValue([])"}
  validations:
    - expression: variables.containers.all(c, c.image.contains('@sha256:'))
      message: each image needs a digest
    - expression: >-
        object.spec.securityContext.runAsUser == USER && !has(object.spec.securityContext.runAsGroup) &&
        variables.containers.all(c, !has(c.securityContext.runAsUser))
      message: the platform assigns the IDs
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: RUN
  labels: {apiary/e2e: RUN}
spec:
  policyName: RUN
  validationActions: [Deny]
