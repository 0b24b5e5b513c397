# Estimated values for 100,000 connected desktop users. Apply them after your own values.
# See services/docs/how-to/capacity.md for the assumptions and the size of Postgres and NATS.
gateway:
  replicas: 21
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 1500m, memory: 1Gi}
  # Spreads the reconnects of a rolling update.
  config: {gateway.drain-window: 5m}
  drain: {timeoutSeconds: 400}
ingest:
  replicas: 7
  resources:
    requests: {cpu: 2000m, memory: 512Mi}
fanout:
  replicas: 9
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 500m, memory: 1536Mi}
search:
  replicas: 8
  resources:
    requests: {cpu: 2000m, memory: 512Mi}
workflow:
  replicas: 2
  resources:
    requests: {cpu: 750m, memory: 256Mi}
