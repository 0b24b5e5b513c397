# wants: owner
communities: [{host: team.example}]
