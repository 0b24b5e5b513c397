{{- if .Values.envoyGateway }}
# By default, Envoy allows 1,024 connections and 1,024 requests per route. Each WebSocket holds one of
# both, so further logins and page loads would hang.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: apiary
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: apiary}]
  # These limits apply to each proxy pod. They are high, so that Apiary's own limits refuse a client first.
  circuitBreaker:
    maxConnections: 100000
    maxParallelRequests: 100000
    maxPendingRequests: 100000
  timeout:
    # Envoy's default is an hour, but a gateway closes an idle HTTP connection after 620 seconds.
    http: {connectionIdleTimeout: 5m}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata:
  name: apiary
spec:
  # Keeps the settings of the GatewayClass, such as the annotations of its load balancer.
  # StrategicMerge fails if the GatewayClass also patches the Deployment, and the controller then ignores both.
  mergeType: JSONMerge
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        # A pod accepts 50,000 client connections. 30,000 people hold up to 60,000: a WebSocket and an
        # HTTP/2 connection each. Three pods serve them even if one fails.
        replicas: 3
        # A rollout of these pods must wait for the cloud's load balancer, as one of the gateways does.
        patch: {type: StrategicMerge, value: {spec: {minReadySeconds: 30}}}
        container:
          resources:
            requests: {cpu: 250m, memory: 1Gi}
        pod:
          topologySpreadConstraints:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - topologyKey: {{ . }}
              maxSkew: 1
              whenUnsatisfiable: ScheduleAnyway
              labelSelector:
                matchLabels:
                  gateway.envoyproxy.io/owning-gateway-name: apiary
                  gateway.envoyproxy.io/owning-gateway-namespace: {{ $.Release.Namespace | quote }}
              matchLabelKeys: [pod-template-hash]
            {{- end }}
      envoyPDB: {maxUnavailable: 1}
{{- end }}
