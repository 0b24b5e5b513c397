# The S3 server that e2e.sh uses instead of a cloud provider's. It outlives the loss of the release.
# These credentials and the backup key are public, so never use them for real data.
apiVersion: v1
kind: Secret
metadata: {name: s3}
stringData: {access-key: end-to-end, secret-key: end-to-end-secret}
---
apiVersion: v1
kind: Secret
metadata: {name: apiary-backup-key}
stringData:
  backup.key: AGE-SECRET-KEY-1XPY268RU2DWA4Y25RY9QUA38MKEZVNZXWK26J02L97WHM2W9CPJSJCZEV4
---
apiVersion: v1
kind: Service
metadata: {name: s3}
spec:
  selector: {app.kubernetes.io/name: s3}
  ports: [{port: 7070}]
---
apiVersion: v1
kind: Pod
metadata:
  name: s3
  labels: {app.kubernetes.io/name: s3}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: s3
      image: ghcr.io/versity/versitygw:v1.12.0
      args: [--quiet, posix, /buckets]
      env:
        - name: ROOT_ACCESS_KEY
          valueFrom: {secretKeyRef: {name: s3, key: access-key}}
        - name: ROOT_SECRET_KEY
          valueFrom: {secretKeyRef: {name: s3, key: secret-key}}
      resources: {requests: {cpu: 25m}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      # Each directory is a bucket.
      volumeMounts:
        - {name: buckets, subPath: root, mountPath: /buckets}
        - {name: buckets, subPath: backups, mountPath: /buckets/apiary-backups}
        - {name: buckets, subPath: media, mountPath: /buckets/apiary-media}
        - {name: buckets, subPath: restored, mountPath: /buckets/apiary-restored}
  volumes: [{name: buckets, emptyDir: {}}]
