# The routes between NATS servers have no authentication. Without this policy, any pod could join
# the NATS cluster and read every event. Allow port 7777 if you enable the chart's metrics exporter.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nats
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: nats}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 4222}]
      from: [{podSelector: {matchLabels: {app.kubernetes.io/part-of: apiary}}}]
    - ports: [{port: 6222}]
      from: [{podSelector: {matchLabels: {app.kubernetes.io/name: nats}}}]
