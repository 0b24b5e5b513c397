# What survives the loss of the release in e2e.sh. The key is public, so never use it for real backups.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Secret
metadata: {name: apiary-backup-key}
stringData:
  backup.key: AGE-SECRET-KEY-1XPY268RU2DWA4Y25RY9QUA38MKEZVNZXWK26J02L97WHM2W9CPJSJCZEV4
