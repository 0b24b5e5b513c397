about: A fanout replica is killed every five seconds. Gateways resume on another replica.
steps:
  - {every: 5s, kill: next fanout}
