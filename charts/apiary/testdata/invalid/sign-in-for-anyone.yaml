# wants: must say who can join
communities: [{host: team.example, signIn: {issuer: "https://id.example", clientId: apiary, existingSecret: id, ownerGroups: [it]}}]
