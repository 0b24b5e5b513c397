# wants: the turns of scout need a namespace of their own, but the release uses apiary
agents:
  - {name: scout, relay: "https://a.example", existingSecret: s, image: i, command: [c], turns: {existingNamespace: apiary}}
