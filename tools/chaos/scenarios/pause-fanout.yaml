about: A fanout replica freezes for ten seconds with its connections still open.
steps:
  - {at: 3s, every: 20s, pause: next fanout, for: 10s}
