about: NATS is killed, at times while fanout is lagging. Missing events are read from the log.
steps:
  - {at: 3s, every: 24s, hold: fanout to nats, for: 4s}
  - {at: 6s, every: 12s, kill: nats}
  - {at: 18s, every: 24s, kill: next fanout}
  - {at: 30s, every: 24s, kill: next ingest}
