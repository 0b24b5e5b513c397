# wants: the name scout is used twice
agents:
  - {name: scout, relay: "https://a.example", existingSecret: a, image: a, command: [a]}
  - {name: scout, relay: "https://b.example", existingSecret: b, image: b, command: [b]}
