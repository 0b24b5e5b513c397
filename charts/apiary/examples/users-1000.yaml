# Estimated values for 1,000 connected desktop users. Apply them after your own values.
# See services/docs/how-to/capacity.md for the assumptions and the size of Postgres and NATS.
gateway:
  replicas: 2
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 350m, memory: 512Mi}
  # Spreads the reconnects of a rolling update.
  config: {gateway.drain-window: 5m}
  drain: {timeoutSeconds: 400}
fanout:
  replicas: 2
  autoscaling: {enabled: false}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
