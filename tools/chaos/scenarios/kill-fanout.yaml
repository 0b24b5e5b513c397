about: A fan-out node is killed every five seconds. Gateways resume on another node.
steps:
  - {every: 5s, kill: next fanout}
