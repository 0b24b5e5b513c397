# wants: clientSecret
communities: [{host: team.example, signIn: {issuer: "https://id.example", clientId: apiary, existingSecret: id, ownerGroups: [it], clientSecret: s}}]
