# wants: internalTLS.nats requires internalTLS.issuer
internalTLS: {nats: true}
