about: One gateway loses each of its dependencies in turn, and new clients must be served.
steps:
  - {at: 1s, hold: gateway-1 to ingest, for: 10s, probe: true}
  - {at: 16s, hold: gateway-2 to fanout, for: 10s, probe: true}
  - {at: 31s, cut: gateway-1 to search, for: 10s, probe: true}
  - {at: 46s, hold: gateway-2 to nats, for: 10s, probe: true}
  # These must not withdraw gateway-1, which the last probe would report.
  - {at: 46s, hold: gateway-1 to audit, for: 12s}
  - {at: 46s, hold: gateway-1 to workflow, for: 12s}
  - {at: 46s, hold: gateway-1 to media, for: 12s}
