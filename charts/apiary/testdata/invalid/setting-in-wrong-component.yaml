# wants: additional properties 'ingest.batch-events' not allowed
gateway: {config: {ingest.batch-events: 3}}
