# wants: gateway.service.externalTrafficPolicy requires type NodePort or LoadBalancer
gateway: {service: {externalTrafficPolicy: Local}}
