about: NATS is restarted gracefully and later killed.
steps:
  - {at: 4s, every: 30s, roll: nats}
  - {at: 19s, every: 30s, kill: nats}
