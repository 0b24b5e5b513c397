about: Audit is down until the run ends, and NATS is killed meanwhile. Audit catches up from Postgres.
load: {subscribers: 40}
steps:
  - {at: 1s, remove: audit}
  - {at: 5s, every: 60s, kill: nats}
