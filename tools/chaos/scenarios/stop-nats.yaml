about: NATS is down until the run ends. Fan-out reads stored events from the log meanwhile.
max-pause: 5s
steps:
  - {at: 100ms, remove: nats}
