# wants: additional properties 'gateway.max-sub' not allowed
gateway: {config: {gateway.max-sub: 3}}
