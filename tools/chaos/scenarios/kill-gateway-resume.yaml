about: Gateways are killed under SDK clients, which resume from cursors. Half of the events are backdated.
load: {resume: true, subscribers: 200}
steps:
  - {every: 3s, kill: next gateway}
