about: All gateways lose one fanout replica, then one gateway loses all fanout replicas.
steps:
  - {at: 3s, every: 24s, cut: gateway to next fanout, for: 4s}
  - {at: 9s, every: 24s, hold: gateway to next fanout, for: 4s}
  - {at: 15s, every: 24s, cut: next gateway to fanout, for: 2s}
  - {at: 20s, every: 24s, hold: next gateway to fanout, for: 4s}
