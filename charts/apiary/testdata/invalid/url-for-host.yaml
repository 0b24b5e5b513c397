# wants: /communities/0/host
communities: [{host: "wss://team.example", access: open}]
