# The routes of one Gateway to two cells: the releases cell-a and cell-b in the same namespace. Install
# each with apiary-values.yaml, cell-a.yaml and its own database, NATS and bucket.
#
# To send a community to another cell, change the Service in its route. See the how-to page on cells.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: team.example
spec:
  parentRefs: [{name: apiary, sectionName: team.example}]
  rules:
    - backendRefs: [{name: cell-a-apiary-gateway, port: 80}]
      timeouts: {request: 0s}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: other.example
spec:
  parentRefs: [{name: apiary, sectionName: other.example}]
  rules:
    - backendRefs: [{name: cell-b-apiary-gateway, port: 80}]
      timeouts: {request: 0s}
