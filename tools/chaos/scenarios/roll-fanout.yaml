about: Fanout replicas get repeated rolling restarts.
steps:
  - {at: 3s, every: 20s, roll: fanout}
