# The pod in which e2e.sh runs its clients and operator commands. The script replaces the image.
apiVersion: v1
kind: Pod
metadata:
  name: clients
  labels: {app.kubernetes.io/instance: apiary, apiary/operator: "true"}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: clients
      image: IMAGE
      command: [sleep, "3600"]
      env:
        - name: APIARY_AUTH_KEY
          valueFrom: {secretKeyRef: {name: apiary-evaluation, key: operator.key}}
      resources: {requests: {cpu: 100m}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
