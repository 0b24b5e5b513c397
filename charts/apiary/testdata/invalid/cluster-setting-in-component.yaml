# wants: additional properties 'partitions' not allowed
ingest: {config: {partitions: 32}}
