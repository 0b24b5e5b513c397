about: One fanout replica loses search or NATS, and new clients must be served.
steps:
  - {at: 1s, hold: next fanout to search, for: 10s, probe: true}
  - {at: 16s, cut: next fanout to search, for: 10s, probe: true}
  - {at: 31s, hold: next fanout to search, for: 10s, probe: true}
  - {at: 46s, hold: next fanout to nats, for: 10s, probe: true}
