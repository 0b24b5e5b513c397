about: NATS loses its data, at times while fan-out is lagging. Missing events are recovered from Postgres.
steps:
  - {at: 3s, every: 24s, hold: fanout to nats, for: 4s}
  - {at: 6s, every: 12s, wipe: nats}
  - {at: 18s, every: 24s, kill: next fanout}
  - {at: 30s, every: 24s, kill: next ingest}
