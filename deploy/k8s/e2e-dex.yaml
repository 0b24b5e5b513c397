# The sign-in provider that e2e.sh uses. Its secret and its one password are public.
apiVersion: v1
kind: ConfigMap
metadata: {name: dex}
data:
  config.yaml: |
    issuer: http://dex:5556
    storage: {type: memory}
    web: {http: "0.0.0.0:5556"}
    oauth2: {skipApprovalScreen: true}
    staticClients:
      - {id: apiary, name: Apiary, secret: end-to-end-secret, redirectURIs: ["http://team.localhost/api/sign-in/callback"]}
    enablePasswordDB: true
    staticPasswords:
      - email: ada@corp.example
        hash: $2b$10$2KaoWum9TetD4c7SRAltHeOp79TGqcIYIr4XYFgss57xBkgy23cr2 # end-to-end
        username: Ada
        userID: ada
        groups: [platform]
---
apiVersion: v1
kind: Service
metadata: {name: dex}
spec:
  selector: {app.kubernetes.io/name: dex}
  ports: [{port: 5556}]
---
apiVersion: v1
kind: Pod
metadata:
  name: dex
  labels: {app.kubernetes.io/name: dex}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: dex
      image: ghcr.io/dexidp/dex:v2.45.1
      command: [dex, serve, /config/config.yaml]
      readinessProbe: {httpGet: {path: /keys, port: 5556}, periodSeconds: 2}
      resources: {requests: {cpu: 10m}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: config, mountPath: /config}]
  volumes: [{name: config, configMap: {name: dex}}]
