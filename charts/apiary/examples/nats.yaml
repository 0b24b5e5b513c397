# Values for the official NATS chart. The infrastructure chart requests the certificate.
tlsCA: {enabled: true, secretName: nats-tls}
config:
  nats:
    tls: {enabled: true, secretName: nats-tls}
  cluster:
    enabled: true
    replicas: 3
    tls: {enabled: true, secretName: nats-tls}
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
  # The restricted Pod Security Standard, which the NATS chart does not meet by default.
  merge:
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  topologySpreadConstraints:
    kubernetes.io/hostname: {maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  patch:
    - op: add
      path: /spec/volumes/-
      value:
        name: users
        secret: {secretName: apiary-keys, items: [{key: nats-users.conf, path: nats-users.conf}]}
    - {op: add, path: /spec/volumes/-, value: {name: data, emptyDir: {}}}
container:
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  merge: &restricted
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  patch:
    - {op: add, path: /volumeMounts/-, value: {name: data, mountPath: /data}}
    - {op: add, path: /volumeMounts/-, value: {name: users, mountPath: /etc/nats-users}}
reloader: {merge: *restricted}
natsBox: {enabled: false}
