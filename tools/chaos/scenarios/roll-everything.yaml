about: Every service gets a rolling restart under load, including the gateways.
steps:
  - {at: 2s, every: 30s, roll: search}
  - {at: 6s, every: 30s, roll: fanout}
  - {at: 13s, every: 30s, roll: ingest}
  - {at: 17s, every: 30s, roll: audit}
  - {at: 17s, every: 30s, roll: workflow}
  - {at: 17s, every: 30s, roll: media}
  - {at: 18s, every: 30s, roll: gateway}
