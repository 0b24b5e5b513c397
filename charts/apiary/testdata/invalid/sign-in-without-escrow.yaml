# wants: requires escrowSecret.existingSecret
communities: [{host: team.example, signIn: {issuer: "https://id.example", clientId: apiary, existingSecret: id, ownerGroups: [it], admitAll: true}}]
