about: Fanout replicas are added and removed, and subscriptions move between them.
steps:
  - {at: 2s, every: 20s, add: fanout-4}    # the spare one
  - {at: 6s, every: 20s, remove: fanout-1}
  - {at: 10s, every: 20s, remove: fanout-4}
  - {at: 14s, every: 20s, add: fanout-1}
