about: Many different faults overlap.
steps:
  - {every: 7s, kill: next fanout}
  - {every: 11s, kill: next ingest}
  - {every: 13s, kill: next search}
  - {every: 17s, kill: next gateway}
  - {at: 4s, every: 9s, hold: next fanout to nats, for: 3s}
  - {at: 5s, every: 19s, cut: ingest to nats, for: 4s}
  - {at: 10s, every: 23s, pause: next search, for: 5s}
  - {at: 20s, every: 30s, kill: postgres}
  - {at: 25s, every: 30s, kill: nats}
