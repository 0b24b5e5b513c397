about: An ingest replica is killed every five seconds. Fan-out finds its unpublished events in the log.
steps:
  - {every: 5s, kill: next ingest}
