about: Postgres is killed and recovers. Clients resend unacknowledged events.
steps:
  - {at: 4s, every: 15s, kill: postgres}
