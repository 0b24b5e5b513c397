# All optional features disabled and resource limits removed.
postgres: {existingSecret: postgres}
nats: {existingSecret: nats}
auth: {existingSecret: apiary-auth}
migrations: {enabled: false}
networkPolicy: {enabled: false}
defaults:
  replicas: 1
  pdb: {enabled: false}
  topologySpread: {enabled: false}
  drain: {preStopSeconds: 0}
gateway: {resources: null, drain: null}
ingest: {resources: {limits: null}}
fanout: {resources: {limits: {memory: null}}}
search: {resources: {requests: null}, probes: {startup: {failureThreshold: 1000}}}
