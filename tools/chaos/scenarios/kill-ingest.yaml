about: An ingest replica is killed every five seconds. Fanout finds its unpublished events in the log.
steps:
  - {every: 5s, kill: next ingest}
