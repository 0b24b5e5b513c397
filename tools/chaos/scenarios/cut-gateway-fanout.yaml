about: All gateways lose one fan-out node, then one gateway loses all fan-out nodes.
steps:
  - {at: 3s, every: 24s, cut: gateway to next fanout, for: 4s}
  - {at: 9s, every: 24s, hold: gateway to next fanout, for: 4s}
  - {at: 15s, every: 24s, cut: next gateway to fanout, for: 2s}
  - {at: 20s, every: 24s, hold: next gateway to fanout, for: 4s}
