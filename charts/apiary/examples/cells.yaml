# One Ingress in front of two cells: the releases cell-a and cell-b in the same namespace. Install each
# with apiary-values.yaml, cell-a.yaml and its own database, NATS and bucket.
#
# To send a community to another cell, change the Service in its rule. See the how-to page on cells.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: apiary
  annotations:
    cert-manager.io/issuer: letsencrypt
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
spec:
  ingressClassName: nginx
  tls: [{hosts: [team.example, other.example], secretName: apiary-tls}]
  rules:
    - host: team.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: cell-a-apiary-gateway, port: {name: http}}}}
    - host: other.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: cell-b-apiary-gateway, port: {name: http}}}}
