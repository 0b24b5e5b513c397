# wants: /communities/0/owner
communities: [{host: team.example, owner: alice}]
