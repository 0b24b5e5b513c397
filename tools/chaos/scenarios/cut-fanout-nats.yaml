about: One fanout replica and then all of them lose NATS, through resets or dropped traffic.
steps:
  - {at: 3s, every: 28s, cut: next fanout to nats, for: 5s}
  - {at: 10s, every: 28s, hold: next fanout to nats, for: 5s}
  - {at: 17s, every: 28s, cut: fanout to nats, for: 3s}
  - {at: 23s, every: 28s, hold: fanout to nats, for: 3s}
