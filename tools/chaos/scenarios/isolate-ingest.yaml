about: One ingest replica loses Postgres or NATS, and new clients must be served.
steps:
  - {at: 1s, hold: ingest-1 to postgres, for: 10s, probe: true}
  - {at: 16s, cut: ingest-2 to postgres, for: 10s, probe: true}
  - {at: 31s, hold: ingest-1 to nats, for: 10s, probe: true}
  - {at: 46s, cut: ingest-2 to nats, for: 10s, probe: true}
