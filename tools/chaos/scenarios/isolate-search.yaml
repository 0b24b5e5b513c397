about: One search replica loses Postgres or NATS, and new clients must be served. Then all gateways lose search.
steps:
  - {at: 1s, hold: search-1 to postgres, for: 10s, probe: true}
  - {at: 16s, cut: search-2 to postgres, for: 10s, probe: true}
  - {at: 28s, hold: search-1 to nats, for: 10s, probe: true}
  # A shared outage must close no connection.
  - {at: 41s, cut: gateway to search, for: 18s}
