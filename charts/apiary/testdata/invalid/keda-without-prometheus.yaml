# wants: keda.prometheusURL is required
keda: {enabled: true}
gateway: {autoscaling: {enabled: true, targetGauges: {apiary_gateway_connections: 1}}}
