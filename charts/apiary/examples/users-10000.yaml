# Estimated values for 10,000 connected desktop users. Apply them after your own values.
# See services/docs/how-to/capacity.md for the assumptions and the size of Postgres and NATS.
gateway:
  replicas: 3
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 1500m, memory: 1Gi}
  # Spreads the reconnects of a rolling update.
  config: {gateway.drain-window: 5m}
  drain: {timeoutSeconds: 400}
ingest:
  replicas: 3
  resources:
    requests: {cpu: 600m, memory: 256Mi}
fanout:
  replicas: 2
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
search:
  replicas: 3
  resources:
    requests: {cpu: 750m, memory: 256Mi}
