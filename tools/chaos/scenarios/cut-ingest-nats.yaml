about: Ingest replicas lose NATS. Fanout finds their events in the log.
steps:
  - {at: 3s, every: 28s, cut: next ingest to nats, for: 5s}
  - {at: 10s, every: 28s, hold: next ingest to nats, for: 5s}
  - {at: 17s, every: 28s, cut: ingest to nats, for: 5s}
  - {at: 24s, every: 28s, hold: ingest to nats, for: 3s}
