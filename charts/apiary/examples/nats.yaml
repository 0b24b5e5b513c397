# Values for the official NATS chart. The ConfigMap nats-users holds keys/nats-users.conf.
config:
  cluster: {enabled: true, replicas: 3}
  jetstream:
    enabled: true
    # Only the cluster's metadata is on disk, and a new pod gets it from the others.
    fileStore:
      maxSize: 64Mi
      pvc: {enabled: false}
    # Presence needs the memory store, which is off by default.
    memoryStore: {enabled: true, maxSize: 256Mi}
  merge:
    authorization:
      users$include: ../nats-users/nats-users.conf
podTemplate:
  topologySpreadConstraints:
    kubernetes.io/hostname: {maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  patch:
    - {op: add, path: /spec/volumes/-, value: {name: users, configMap: {name: nats-users}}}
container:
  patch:
    - {op: add, path: /volumeMounts/-, value: {name: users, mountPath: /etc/nats-users}}
natsBox: {enabled: false}
