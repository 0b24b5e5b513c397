# Values for this chart that match the other files in this directory.
image: {registry: registry.example}
postgres: {existingSecret: apiary-db-app, urlKey: uri}
nats: {existingSecret: apiary-nats}
auth: {existingSecret: apiary-auth}
relayKey: {existingSecret: apiary-relay-key}
auditKey: {existingSecret: apiary-audit-key}

defaults:
  config: {nats.use-auth-key: true}
gateway:
  config: {gateway.trusted-proxies: [10.0.0.0/8]}
  autoscaling:
    enabled: true
    targetGauges: {apiary_gateway_connections: 5000}
fanout:
  autoscaling:
    enabled: true
    targetGauges: {apiary_fanout_subscriptions: 100000}
media:
  s3: {bucket: apiary-media, region: us-east-1}
  # The role needs s3-policy.json. Outside EKS, set s3.existingSecret instead.
  serviceAccount:
    annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/apiary-media"}

ingress:
  enabled: true
  className: nginx
  hosts: [team.example]
  tls: [{hosts: [team.example], secretName: team-example-tls}]
  annotations:
    cert-manager.io/issuer: letsencrypt
    # Apiary enforces its own limits on uploads and Git pushes.
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"

serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
dashboards: {enabled: true}

networkPolicy:
  clientsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  postgresTo: [{podSelector: {matchLabels: {cnpg.io/cluster: apiary-db}}}]
  natsTo: [{podSelector: {matchLabels: {app.kubernetes.io/name: nats}}}]
