about: NATS is down until the run ends. Fanout reads stored events from the log meanwhile.
keeps-delivering: true
steps:
  - {at: 100ms, remove: nats}
