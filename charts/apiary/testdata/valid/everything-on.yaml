# All optional features enabled, with NATS password authentication.
commonLabels: {team: chat, release: other}
commonAnnotations: {owner: platform, note: from all}
postgres: {existingSecret: postgres, urlKey: POSTGRES_URL, migration: {existingSecret: owner, urlKey: OWNER_URL}}
nats: {existingSecret: nats, urlKey: NATS_URL, caKey: ca.crt}
auth: {existingSecret: apiary-auth}
relayKey: {existingSecret: relay-key}
communities: [{host: a.example, access: open, description: 'of "all", for: all # of us'}]
backup: {enabled: true, recipients: [age1example], existingClaim: backups}
defaults:
  autoscaling: {enabled: true, targetCPU: null, metrics: [{type: External, external: {metric: {name: queue}, target: {type: Value, value: "30"}}}]}
  podLabels: {team: other}
  podAnnotations: {checksum/config: mine, note: from pods}
  serviceAccount: {annotations: {note: from accounts}}
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: Exists}]}]}}}
gateway: {service: {type: NodePort, externalTrafficPolicy: Cluster, annotations: {note: from service}}}
ingest: {autoscaling: {targetMemory: 80, metrics: []}, extraEnv: [{name: HOST, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]}
ingress: {enabled: true, annotations: {note: from ingress}, hosts: ["*.example"]}
httpRoute: {enabled: true, annotations: {note: from route}, parentRefs: [{name: public}]}
networkPolicy:
  clientsFrom: [{podSelector: {}}]
  metricsFrom: [{podSelector: {}}]
  operatorsFrom: [{podSelector: {matchLabels: {role: admin}}}]
  migrationTo: [{ipBlock: {cidr: 10.3.0.0/24}}]
  extraEgress: [{ports: [{port: 4317}], to: [{podSelector: {}}]}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
