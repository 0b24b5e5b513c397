about: An ingest replica is killed every five seconds. The others publish its committed events.
steps:
  - {every: 5s, kill: next ingest}
