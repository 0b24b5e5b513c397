# wants: additional properties 'max-limit' not allowed
ingest: {config: {max-limit: 32}}
