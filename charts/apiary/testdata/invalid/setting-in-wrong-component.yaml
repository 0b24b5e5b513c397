# wants: additional properties 'ingest.agents-per-owner' not allowed
gateway: {config: {ingest.agents-per-owner: 3}}
