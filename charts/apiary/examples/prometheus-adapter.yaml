# Values for the prometheus-adapter chart. They make autoscaling.targetGauges work without KEDA.
prometheus: {url: "http://prometheus-operated.monitoring.svc"}
rules:
  default: false
  custom:
    - seriesQuery: '{__name__=~"apiary_(gateway_connections|fanout_subscriptions)", pod!=""}'
      resources:
        overrides: {namespace: {resource: namespace}, pod: {resource: pod}}
      metricsQuery: sum by (<<.GroupBy>>) (<<.Series>>{<<.LabelMatchers>>})
