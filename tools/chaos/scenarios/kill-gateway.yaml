about: A gateway is killed every five seconds. Its clients reconnect and resubscribe.
steps:
  - {every: 5s, kill: next gateway}
