# -- Replaces the chart's name in the names of objects.
nameOverride: ""
# -- Replaces the whole prefix of the names of objects.
fullnameOverride: ""
# -- Labels of every object.
commonLabels: {}
# -- Annotations of every object.
commonAnnotations: {}

image:
  # -- Host of the registry; empty is the container runtime's default.
  registry: ""
  # -- The image of a component is registry/repository/COMPONENT.
  repository: apiary
  # -- Empty is the chart's appVersion.
  tag: ""
  # -- Tags of single images, where they differ: gateway, ingest, fanout, search, and apiary for the Jobs.
  tags: {}
  # -- When the kubelet pulls.
  pullPolicy: IfNotPresent
  # -- Secrets to pull with: a list of names.
  pullSecrets: []

# What several services have to know and must agree on; see "Constraints between settings" in services/docs/reference/configuration.md.
cluster:
  # -- Partitions of the event streams. Fixed for a cluster's life: an upgrade with another number is refused by ingest.
  partitions: 64
  # -- Default and largest number of stored events for one filter.
  maxLimit: 500
  # -- Largest content of an event in bytes.
  maxContentSize: 256KiB
  # -- How far an event's created_at may be from now.
  maxClockSkew: 15m

postgres:
  # -- Secret with the URL of your Postgres. Needed unless evaluation.enabled.
  existingSecret: ""
  # -- Its key: postgres://user:password@host:5432/database?sslmode=…
  urlKey: url
  migration:
    # -- Secret for the migration Job, if its user (the schema's owner) is another; empty takes the one above.
    existingSecret: ""
    # -- Its key.
    urlKey: url

nats:
  # -- Secret with the URL of your NATS. Needed unless evaluation.enabled.
  existingSecret: ""
  # -- Its key: nats://user:password@host:4222, or several separated by commas.
  urlKey: url
  # -- Key of a credentials file (JWT and seed) in the same Secret; empty uses none.
  credentialsKey: ""
  # -- Key of the certificates that the server's must be signed by; empty uses none.
  caKey: ""
  # -- Copies of each stream: 3 in a NATS cluster, 1 alone.
  streamReplicas: 3

relayKey:
  # -- Secret with the key that the relay signs with. Without one, what it would have to sign is refused or left out.
  existingSecret: ""
  # -- Its key for the secret key in hexadecimal.
  secretKey: relay-key
  # -- Its key for the public key in hexadecimal.
  publicKey: self

# What holds for every component unless its own block says otherwise; each block below takes the same keys.
defaults:
  # -- Number of pods. Not used where autoscaling is enabled.
  replicas: 2
  autoscaling:
    # -- A HorizontalPodAutoscaler decides on the number of pods.
    enabled: false
    # -- Fewest pods.
    minReplicas: 2
    # -- Most pods.
    maxReplicas: 10
    # -- Per cent of the requested CPU to aim at; null does not look at it.
    targetCPU: 70
    # -- Per cent of the requested memory to aim at; null does not look at it.
    targetMemory: null
    # -- Further metrics, as in autoscaling/v2.
    metrics: []
    # -- How fast it scales. One pod a minute down: each pod that leaves has its clients or peers move.
    behavior:
      scaleDown:
        stabilizationWindowSeconds: 300
        policies: [{type: Pods, value: 1, periodSeconds: 60}]
  # -- Settings of services/docs/reference/configuration.md by their flags' names, for example log.level: debug.
  config: {}
  pdb:
    # -- Makes a PodDisruptionBudget, if there may be more than one pod.
    enabled: true
    # -- Pods that may be away on purpose at a time.
    maxUnavailable: 1
  drain:
    # -- Seconds from the end of a pod's membership in its Services to SIGTERM, for proxies to notice.
    preStopSeconds: 5
    # -- Longest time in seconds for finishing what is in hand. The grace period is computed from both.
    timeoutSeconds: 20
  probes:
    # -- Starting up: fails for 5 minutes at most.
    startup: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
    # -- Whether the process turns; it asks for nothing outside.
    liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
    # -- Whether it has started and does not drain; it asks for nothing outside.
    readiness: {periodSeconds: 3, timeoutSeconds: 3, failureThreshold: 2}
  topologySpread:
    # -- Spreads pods over zones and nodes.
    enabled: true
    # -- What happens if zones do not allow it: ScheduleAnyway or DoNotSchedule, which leaves pods pending where nodes have no zone.
    zone: ScheduleAnyway
    # -- What happens if nodes do not allow it, likewise.
    node: ScheduleAnyway
  # -- Labels of the pods.
  podLabels: {}
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Further environment variables, as in a container's env.
  extraEnv: []
  # -- Further volumes, as in a pod.
  extraVolumes: []
  # -- Where they are mounted.
  extraVolumeMounts: []
  # -- Which nodes may be used.
  nodeSelector: {}
  # -- Taints that are tolerated.
  tolerations: []
  # -- Affinity rules, as in a pod.
  affinity: {}
  # -- Priority class of the pods.
  priorityClassName: ""
  serviceAccount:
    # -- Annotations of the component's service account. It has no token in the pods.
    annotations: {}

# -- Client sockets. Needs memory with the number of connections.
gateway:
  # -- CPU and memory. The memory limit is also what Go's garbage collector aims at; null for one is none.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}
  drain:
    timeoutSeconds: 45
  service:
    # -- Type of the clients' Service.
    type: ClusterIP
    # -- Its port.
    port: 80
    # -- Local keeps clients' addresses with a load balancer or node ports; null leaves it to the cluster.
    externalTrafficPolicy: null
    # -- Its annotations, such as what a load balancer wants to know.
    annotations: {}

# -- Every write.
ingest:
  # -- CPU and memory.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}

# -- The live index. Scale it by itself: gateways notice within seconds.
fanout:
  # -- CPU and memory.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}

# -- Every read.
search:
  # -- CPU and memory.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}

# -- Communities to have: host, owner (public key in hex or npub), and optionally name, description, access (open or closed; closed is the default) and aliases.
# What exists already is left alone, whatever is said here: communities are data that their owners change.
communities: []

migrations:
  # -- Runs apiary migrate up in a Job.
  enabled: true
  # -- As a hook before install and upgrade. false makes a plain Job with a name of its own for whatever it runs, for tools that know no hooks.
  useHelmHooks: true
  # -- Annotations of the Job and its network policy, such as Argo CD's sync wave: it is to be done before the services are replaced.
  annotations: {}
  # -- Seconds after which it has failed.
  activeDeadlineSeconds: 900
  # -- Tries before it has failed.
  backoffLimit: 10
  # -- CPU and memory.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}

# What the pods of the chart's Jobs (migrations, communities) and of helm test have besides.
jobs:
  # -- Labels of the pods.
  podLabels: {}
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Further environment variables, as in a container's env.
  extraEnv: []
  # -- Further volumes, as in a pod.
  extraVolumes: []
  # -- Where they are mounted.
  extraVolumeMounts: []
  # -- Which nodes may be used.
  nodeSelector: {}
  # -- Taints that are tolerated.
  tolerations: []
  # -- Affinity rules, as in a pod.
  affinity: {}
  # -- Priority class of the pods.
  priorityClassName: ""

ingress:
  # -- Makes an Ingress to the gateways.
  enabled: false
  # -- Its class.
  className: ""
  # -- Its annotations. Proxies cut idle WebSockets: let them wait for longer than the gateway's ping-interval (30s).
  annotations: {}
  # -- Host names, each that of a community.
  hosts: []
  # -- TLS, as in an Ingress.
  tls: []

httpRoute:
  # -- Makes an HTTPRoute (Gateway API) to the gateways.
  enabled: false
  # -- Its annotations.
  annotations: {}
  # -- Gateways that it belongs to, as in an HTTPRoute.
  parentRefs: []
  # -- Host names, each that of a community; empty takes the Gateway's.
  hostnames: []

networkPolicy:
  # -- Allows what the architecture needs, and nothing else.
  enabled: true
  # -- Who may reach the gateways' port, as in a NetworkPolicy's from; empty is anybody.
  clientsFrom: []
  # -- Who may reach the admin port (metrics) of all components, likewise; empty is nobody but the kubelet.
  metricsFrom: []
  # -- Who may call ingest and search as operators do, likewise; empty is nobody. Pods with the label apiary/operator: "true" always may.
  operatorsFrom: []
  # -- Where your Postgres is, as in a NetworkPolicy's to; empty is anywhere, at the port below.
  postgresTo: []
  # -- Its port.
  postgresPort: 5432
  # -- Where the migration finds your Postgres, if that is elsewhere, such as past a pool; empty is the same.
  migrationTo: []
  # -- Its port; null is the same.
  migrationPort: null
  # -- Where your NATS is, likewise.
  natsTo: []
  # -- Its port.
  natsPort: 4222
  # -- Port of the cluster's DNS in its pods.
  dnsPort: 53
  # -- Further rules of egress for components, Jobs and helm test, such as to a collector of traces.
  extraEgress: []

serviceMonitor:
  # -- Makes a ServiceMonitor for the Prometheus Operator.
  enabled: false
  # -- Labels that your Prometheus selects by.
  labels: {}
  # -- Time between two scrapes.
  interval: 30s

test:
  # -- Host of the community that helm test makes for itself.
  host: helm-test.invalid

# A small Postgres and a small NATS of three nodes beside the relay. NOT FOR PRODUCTION: no backups, no TLS, passwords in these values.
evaluation:
  # -- Runs them, instead of your own.
  enabled: false
  # -- Storage class of their volumes; empty is the cluster's default.
  storageClassName: ""
  # -- Which nodes may be used.
  nodeSelector: {}
  # -- Taints that are tolerated.
  tolerations: []
  postgres:
    # -- Image of Postgres.
    image: postgres:17-bookworm
    # -- User and group that the image runs as.
    runAsUser: 999
    # -- Password of the user apiary. It is set when the volume is empty, and cannot be changed here later.
    password: evaluation
    # -- Size of the volume, which cannot be changed later.
    storage: 8Gi
    # -- CPU and memory.
    resources:
      requests: {cpu: 100m, memory: 256Mi}
      limits: {memory: 1Gi}
  nats:
    # -- Image of NATS.
    image: nats:2.12-alpine
    # -- Password of the user apiary.
    password: evaluation
    # -- Size of the volume of each node, which cannot be changed later.
    storage: 4Gi
    # -- CPU and memory of each node.
    resources:
      requests: {cpu: 50m, memory: 128Mi}
      limits: {memory: 768Mi}
