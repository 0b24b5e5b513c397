# The pod from which e2e.sh diagnoses the evaluation mode. The script replaces the image.
apiVersion: v1
kind: Pod
metadata:
  name: operator
  labels: {app.kubernetes.io/instance: apiary, apiary/operator: "true"}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: operator
      image: IMAGE
      command: [sleep, "3600"]
      env: [{name: APIARY_AUTH_KEY, value: insecure-evaluation-only-key-operator}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
