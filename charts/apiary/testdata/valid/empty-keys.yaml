# Keys without a value, which Helm treats as null.
commonLabels:
commonAnnotations:
image: {registry: , tag: , tags: , pullSecrets: }
postgres: {existingSecret: postgres, migration: {existingSecret: }}
nats: {existingSecret: nats, credentialsKey: , caKey: }
auth: {existingSecret: apiary-auth}
communities:
defaults:
  config:
  autoscaling: {enabled: true, targetMemory: , behavior: , metrics: }
  probes: {startup: , liveness: , readiness: }
  podLabels:
  podAnnotations:
  extraEnv:
  extraVolumes:
  nodeSelector:
  tolerations:
  affinity:
  priorityClassName:
  serviceAccount: {annotations: }
gateway: {service: {annotations: , externalTrafficPolicy: }}
migrations: {annotations: , resources: }
jobs: {podLabels: , podAnnotations: , extraEnv: , extraVolumes: , extraVolumeMounts: , tolerations: }
ingress: {enabled: true, hosts: [a.example], className: , annotations: , tls: }
networkPolicy: {clientsFrom: , metricsFrom: , operatorsFrom: , postgresTo: , migrationTo: , migrationPort: , natsTo: , extraEgress: }
