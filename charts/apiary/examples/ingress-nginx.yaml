# Apply on top of apiary-values.yaml, to use an Ingress and the ingress-nginx controller instead of a Gateway.
#
# An Ingress cannot raise the controller's connection limit, which is 8,192 WebSockets per worker by default.
# For 30,000 people, also put these values into the controller's own Helm release:
#
#   controller:
#     replicaCount: 3
#     config: {max-worker-connections: "65536"}
#     service: {externalTrafficPolicy: Local}
httpRoute: {enabled: false}
ingress:
  enabled: true
  className: nginx
  hosts: [team.example]
  # The infrastructure chart requests this certificate for its Gateway. If no controller serves that Gateway,
  # Let's Encrypt cannot validate the host, so create the Secret with your own Issuer.
  tls: [{hosts: [team.example], secretName: team.example-tls}]
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
networkPolicy:
  clientsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]
