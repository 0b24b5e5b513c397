about: The links to ingest, to search and from gateways to NATS fail one at a time.
steps:
  - {at: 2s, every: 30s, cut: gateway to next ingest, for: 3s}
  - {at: 6s, every: 30s, hold: gateway to next ingest, for: 3s}
  - {at: 10s, every: 30s, cut: gateway to next search, for: 3s}
  - {at: 14s, every: 30s, hold: gateway to next search, for: 3s}
  - {at: 18s, every: 30s, cut: fanout to search, for: 3s}
  - {at: 22s, every: 30s, hold: fanout to next search, for: 3s}
  - {at: 25s, every: 30s, hold: gateway to nats, for: 4s}
