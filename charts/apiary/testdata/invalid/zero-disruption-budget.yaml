# wants: /search/pdb/maxUnavailable
search: {pdb: {maxUnavailable: "0%"}}
