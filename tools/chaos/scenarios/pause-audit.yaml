about: Two audit replicas race, and one at a time freezes for longer than it can hold a cursor. The log does not fork.
load: {subscribers: 40, rate: 45}
steps:
  - {at: 1s, every: 15s, pause: next audit, for: 12s}
