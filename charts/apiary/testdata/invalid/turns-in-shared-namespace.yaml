# wants: the turns of critic need a namespace of their own, but the agent scout uses turns
agents:
  - {name: scout, relay: "https://a.example", existingSecret: s, image: i, command: [c], turns: {existingNamespace: turns}}
  - {name: critic, relay: "https://a.example", existingSecret: s, image: i, command: [c], turns: {existingNamespace: turns}}
