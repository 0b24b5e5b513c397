# -- Overrides the chart name in resource names.
nameOverride: ""
# -- Overrides the entire prefix of resource names.
fullnameOverride: ""
# -- Labels added to every resource.
commonLabels: {}
# -- Annotations added to every resource.
commonAnnotations: {}

image:
  # -- Registry host. If it is empty, nodes never pull images of the default repository.
  registry: ""
  # -- Repository prefix. Images are named REGISTRY/REPOSITORY/COMPONENT.
  repository: apiary
  # -- Image tag. Defaults to the chart's appVersion.
  tag: ""
  # -- Tag overrides by component name. Jobs use the apiary image.
  tags: {}
  # -- Digests by component name, such as gateway: sha256:HEX. A digest takes precedence over the tag.
  digests: {}
  # -- Whole image references by component name, which replace the values above. One without a registry is never pulled.
  references: {}
  # -- Image pull policy.
  pullPolicy: IfNotPresent
  # -- Names of image pull Secrets.
  pullSecrets: []

# -- Set no user or group ID on any pod, so that the platform assigns them, as OpenShift does.
platformAssignsIDs: false

# Settings that must be identical in every service.
cluster:
  # -- Maximum number of stored events returned per filter.
  maxLimit: 1000
  # -- Maximum size of an event's content, in bytes or with a unit.
  maxContentSize: 256KiB
  # -- Maximum difference between an event's created_at and server time.
  maxClockSkew: 15m

huddles:
  # -- Serve the audio of huddles (voice rooms). It passes through the gateways and NATS.
  enabled: true

postgres:
  # -- Secret that contains the Postgres URL. Required unless evaluation.enabled is set.
  existingSecret: ""
  # -- Secret key of the URL, which has the form postgres://user:password@host:5432/database.
  urlKey: url
  # -- Read each service's URL from the Secret key named after it, such as ingest. Required with PgBouncer.
  perServiceLogins: false
  # -- Fail the migration if the maximum number of pods could exhaust Postgres's connections. Turn it off with PgBouncer.
  checkConnections: true
  # -- Secret whose entry ca.crt verifies the server. It sets sslmode=verify-full, unless a URL has its own.
  caSecret: ""
  migration:
    # -- Secret with the schema owner's URL, for migrations. Defaults to postgres.existingSecret.
    existingSecret: ""
    # -- Secret key of the schema owner's URL.
    urlKey: url

nats:
  # -- Secret that contains the NATS URL. Required unless evaluation.enabled is set.
  existingSecret: ""
  # -- Secret key of the URL (nats://user:password@host:4222) or a comma-separated list of URLs.
  urlKey: url
  # -- Secret key of an optional NATS credentials file (JWT and seed).
  credentialsKey: ""
  # -- Secret key of an optional CA bundle for verifying the NATS server.
  caKey: ""
  # -- Secret whose entry ca.crt verifies the NATS server, if that is not in existingSecret.
  caSecret: ""
  # -- Replicas of the presence bucket. Use 3 for a NATS cluster and 1 for a single server.
  presenceReplicas: 3

auth:
  # -- Secret with the files from apiary auth keygen --relay. If it is empty, a Job creates RELEASE-generated-keys.
  existingSecret: ""

dataKeys:
  # -- Secret with relay.key, audit.key and escrow.key, from apiary restore --keys-dir or a server's data directory.
  # They replace the three keys in the Secret of auth.
  existingSecret: ""

relayKey:
  # -- Secret with the relay's signing key pair. Defaults to the Secret of dataKeys, or of auth.
  existingSecret: ""
  # -- Name of the Secret entry that contains the hex-encoded private key.
  secretKey: relay-key
  # -- Name of the Secret entry that contains the hex-encoded public key.
  publicKey: relay-pubkey

auditKey:
  # -- Secret with the key for audit checkpoints. Defaults to the Secret of dataKeys, or of auth.
  existingSecret: ""
  # -- Name of the Secret entry that contains the key, as 64 hex digits.
  secretKey: audit-key

escrowSecret:
  # -- Secret with the key that encrypts people's keys and workflows' secrets. Defaults to the Secret of dataKeys, or of auth.
  existingSecret: ""
  # -- Name of the Secret entry that contains at least 32 random characters, or "NEW,OLD" during a rotation.
  secretKey: escrow-secret

# Defaults for the seven services. Each component's block can override any of these keys. Jobs, agents and the
# evaluation's servers have their own.
defaults:
  # -- Number of pods. Ignored when autoscaling is enabled. Without media.s3.bucket, media has one pod.
  replicas: 2
  # -- Time that a rollout keeps an old pod after its replacement is ready, in seconds. gateway.minReadySeconds must
  # exceed the time that your load balancer takes to start using a new pod. For the other services, the delay lets
  # callers find the pod through DNS, whose answers many clusters cache for 30 seconds.
  minReadySeconds: 30
  autoscaling:
    # -- Create a HorizontalPodAutoscaler, or a ScaledObject with keda.enabled. Without media.s3.bucket, media is
    # never autoscaled.
    enabled: false
    # -- Minimum number of pods.
    minReplicas: 2
    # -- Maximum number of pods.
    maxReplicas: 10
    # -- Target CPU utilization, in percent of the request. null disables this metric.
    targetCPU: 70
    # -- Target memory utilization, in percent of the request. null disables this metric.
    targetMemory: null
    # -- Target value per pod of the component's own gauges, such as apiary_gateway_connections: 5000.
    # Requires KEDA or prometheus-adapter.
    targetGauges: {}
    # -- Additional autoscaling/v2 metrics.
    metrics: []
    # -- Scaling behavior. Scale-down is slow because each removed pod causes reconnections.
    behavior:
      scaleDown:
        stabilizationWindowSeconds: 300
        policies: [{type: Pods, value: 1, periodSeconds: 60}]
  # -- Service settings keyed by flag name, for example log.level: debug.
  config: {}
  pdb:
    # -- Create a PodDisruptionBudget if the component can have more than one pod.
    enabled: true
    # -- Maximum number of pods unavailable during a voluntary disruption.
    maxUnavailable: 1
  drain:
    # -- Delay before SIGTERM, in seconds, so that proxies can stop routing to the pod.
    preStopSeconds: 5
    # -- Maximum time to finish in-flight work after SIGTERM, such as uploads, in seconds. The gateway gets more if
    # its config has a gateway.drain-window that needs more.
    timeoutSeconds: 45
  probes:
    # -- Startup probe timing. The default allows 5 minutes.
    startup: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
    # -- Liveness probe timing. The probe does not check dependencies.
    liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
    # -- Readiness probe timing. The default removes a gateway 2 seconds after it withdraws, or after 16 without a response.
    readiness: {periodSeconds: 1, timeoutSeconds: 8, failureThreshold: 2}
  topologySpread:
    # -- Spread pods across zones and nodes.
    enabled: true
    # -- whenUnsatisfiable for zones. DoNotSchedule leaves pods pending if nodes have no zone label.
    zone: ScheduleAnyway
    # -- whenUnsatisfiable for nodes: ScheduleAnyway or DoNotSchedule.
    node: ScheduleAnyway
  # -- Additional pod labels.
  podLabels: {}
  # -- Additional pod annotations.
  podAnnotations: {}
  # -- Additional environment variables.
  extraEnv: []
  # -- Additional volumes.
  extraVolumes: []
  # -- Additional volume mounts.
  extraVolumeMounts: []
  # -- Init containers. One with restartPolicy: Always is a sidecar, such as a database proxy.
  initContainers: []
  # -- Node selector.
  nodeSelector: {}
  # -- Pod tolerations.
  tolerations: []
  # -- Pod affinity rules.
  affinity: {}
  # -- Pod priority class.
  priorityClassName: ""
  serviceAccount:
    # -- Annotations for the component's ServiceAccount. Its token is not mounted.
    annotations: {}

# -- Serves client connections. Memory use grows with the connection count.
gateway:
  # -- Resource requests and limits. GOMEMLIMIT is derived from the memory limit.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}
  # -- Overrides of defaults.drain. Unlike in the other components, timeoutSeconds can be null, which selects the default.
  drain: {}
  service:
    # -- Type of the client-facing Service.
    type: ClusterIP
    # -- Port of the client-facing Service.
    port: 80
    # -- Set to Local to preserve client IPs with a LoadBalancer or NodePort Service.
    externalTrafficPolicy: null
    # -- Port on each node, for a LoadBalancer or NodePort Service. null lets Kubernetes choose.
    nodePort: null
    # -- Controller that implements a LoadBalancer Service. Empty uses the cluster's default.
    loadBalancerClass: ""
    # -- Reserved address of a LoadBalancer Service. Some clouds use an annotation instead.
    loadBalancerIP: ""
    # -- CIDR ranges that may connect to a LoadBalancer Service. Empty allows all.
    loadBalancerSourceRanges: []
    # -- Annotations for the client-facing Service.
    annotations: {}

# -- Validates and stores events.
ingest:
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}

# -- Matches live events against subscriptions.
fanout:
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}

# -- Serves queries and access checks.
search:
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}

# -- Runs workflows and sends notifications.
workflow:
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}

# -- Maintains the tamper-evident audit logs.
audit:
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}

# -- Stores and serves uploaded files.
media:
  # -- Resource requests and limits. Image decoders can take 700 MB,
  # and git processes up to 3 GiB.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 4Gi}
  s3:
    # -- Existing S3 bucket for the files. If empty, a single pod stores them on a volume.
    bucket: ""
    # -- URL of the S3-compatible server. Its port must be in networkPolicy.mediaEgress.
    endpoint: https://s3.amazonaws.com
    # -- Region of the bucket. If empty, it is detected.
    region: ""
    # -- Secret with the entries access-key and secret-key. If empty, the pod's IAM role is used.
    existingSecret: ""
  persistence:
    # -- Size of the volume that is used without a bucket. It is kept after helm uninstall.
    storage: 30Gi
    # -- Storage class of the volume. Empty uses the cluster's default.
    storageClassName: ""

outgoing:
  # -- URL of an HTTP proxy for sign-in, push, webhooks, mirrored files, S3 and agents, such as http://proxy:3128.
  proxy: ""
  # -- Secret whose url entry replaces proxy, for a URL with a password.
  proxySecret: ""
  # -- Hosts, domains and CIDR prefixes to reach without the proxy.
  noProxy: [.svc, .cluster.local, 169.254.0.0/16]
  # -- ConfigMap with additional certificate authorities for those connections and for SMTP, in PEM format.
  caConfigMap: ""
  # -- Entry that holds the certificates.
  caKey: ca.crt

email:
  # -- Secret with the SMTP server's URL, such as smtp://USER:PASSWORD@HOST. If empty, no email is sent.
  existingSecret: ""
  # -- Entry that holds the URL.
  secretKey: url
  # -- Sender of notifications, such as "Apiary <apiary@example.com>". Required with existingSecret.
  from: ""

# -- Declared communities, which each install and upgrade applies. Fields: host, and optionally name, description, settings,
# aliases, access (closed by default), owner (a public key) and signIn. In signIn, existingSecret and secretKey
# (client-secret) locate the client secret. See services/docs/how-to/sign-in.md for its other fields.
communities: []

# -- Agents to run. Each has a pod for its harness, and a namespace for its turns' pods. Fields: name, relay
# (the community's URL), existingSecret, image (of the turns) and command. The Secret's entries become the
# harness's environment variables, and must include APIARY_TOKEN. Optional for the harness: flags, resources,
# extraEnv, extraVolumes, extraVolumeMounts, podAnnotations, nodeSelector, tolerations, and storage (20Gi) and
# storageClassName for the threads' volume. Optional under turns: existingNamespace, quota (16 pods in a namespace
# that the chart creates), runtimeClassName, nodeSelector, tolerations, imagePullSecrets, and allowNodeAccess, which
# accepts that a turn can connect to its own node.
agents: []

migrations:
  # -- Run apiary migrate up in a Job.
  enabled: true
  # -- Run Jobs as Helm hooks. If false, they are plain Jobs named after a hash of their spec.
  useHelmHooks: true
  # -- Annotations for the migration Job and its NetworkPolicy, such as an Argo CD sync wave.
  annotations: {}
  # -- Job deadline, in seconds. A migration that builds an index takes longer the more events there are.
  activeDeadlineSeconds: 21600
  # -- Number of retries before the Job fails.
  backoffLimit: 10
  # -- Resource requests and limits, also for the keys and communities Jobs and the test pods.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}

backup:
  # -- Run apiary backup in a CronJob. It connects to Postgres like the migration Job.
  enabled: false
  # -- Cron schedule.
  schedule: "17 3 * * *"
  # -- Age of the latest backup at which ApiaryBackupOverdue fires, in hours.
  overdueHours: 36
  # -- Public keys to encrypt to, from age-keygen.
  recipients: []
  s3:
    # -- Existing S3 bucket to write the archives to. It should not be the media bucket.
    bucket: ""
    # -- Directory of the archives in the bucket. Each release needs its own.
    prefix: apiary
    # -- URL of the S3-compatible server. Its port must be in networkPolicy.mediaEgress.
    endpoint: https://s3.amazonaws.com
    # -- Region of the bucket. If empty, it is detected.
    region: ""
    # -- Secret with the entries access-key and secret-key. If empty, the pod's IAM role is used.
    existingSecret: ""
  # -- PersistentVolumeClaim to write the archives to, instead of a bucket.
  existingClaim: ""
  # -- Number of archives to keep. Damaged ones are counted separately. 0 keeps all.
  keep: 7
  # -- Existing service account with an IAM role for the buckets. The default is jobs.serviceAccountName. If that
  # is empty too and media has a bucket, the Job uses media's account.
  serviceAccountName: ""
  # -- Job deadline, in seconds.
  activeDeadlineSeconds: 21600
  # -- Resource requests and limits.
  resources:
    requests: {cpu: 250m, memory: 128Mi}
    limits: {memory: 512Mi}

# A Job that runs apiary restore. Render it with helm template when you need it, and keep these
# values out of the release.
restore:
  # -- File name of the archive, in the bucket or on the volume of the backups.
  archive: ""
  # -- Secret with the age key in the entry backup.key.
  identitySecret: apiary-backup-key
  # -- Additional arguments, such as --community=team.example or --allow-damaged.
  extraArgs: []

# Pod settings for the Jobs and helm test. The keys Job takes only the labels, annotations and scheduling.
jobs:
  # -- Existing ServiceAccount, for example with a cloud identity for the database. It must exist before the install.
  # Empty uses the namespace's default.
  serviceAccountName: ""
  # -- Additional pod labels.
  podLabels: {}
  # -- Additional pod annotations.
  podAnnotations: {}
  # -- Additional environment variables.
  extraEnv: []
  # -- Additional volumes.
  extraVolumes: []
  # -- Additional volume mounts.
  extraVolumeMounts: []
  # -- Init containers. One with restartPolicy: Always is a sidecar, such as a database proxy.
  initContainers: []
  # -- Node selector.
  nodeSelector: {}
  # -- Pod tolerations.
  tolerations: []
  # -- Pod affinity rules.
  affinity: {}
  # -- Pod priority class.
  priorityClassName: ""

ingress:
  # -- Create an Ingress for the gateways.
  enabled: false
  # -- Ingress class name.
  className: ""
  # -- Ingress annotations. Most controllers need some, because their default limits are too low. See
  # examples/ingress-nginx.yaml.
  annotations: {}
  # -- Community hostnames to route.
  hosts: []
  # -- Ingress TLS configuration.
  tls: []

httpRoute:
  # -- Create a Gateway API HTTPRoute for the gateways.
  enabled: false
  # -- HTTPRoute annotations.
  annotations: {}
  # -- Gateway resources that the route attaches to.
  parentRefs: []
  # -- Community hostnames to route. Empty inherits the Gateway's hostnames.
  hostnames: []

networkPolicy:
  # -- Create NetworkPolicies that allow only the traffic that the services need.
  enabled: true
  # -- Peers allowed to reach the gateway's client port. Empty allows all.
  clientsFrom: []
  # -- Peers allowed to reach the admin (metrics) ports. Empty allows only the kubelet.
  metricsFrom: []
  # -- Peers allowed to make operator gRPC calls, in addition to pods labeled apiary/operator=true.
  operatorsFrom: []
  # -- Egress peers for Postgres. Empty allows any destination on postgresPort.
  postgresTo: []
  # -- Postgres port.
  postgresPort: 5432
  # -- Egress peers for migrations, for example to bypass a pooler. Defaults to postgresTo.
  migrationTo: []
  # -- Postgres port for migrations. Defaults to postgresPort.
  migrationPort: null
  # -- Egress peers for NATS. Empty allows any destination on natsPort.
  natsTo: []
  # -- NATS port.
  natsPort: 4222
  # -- Egress rules for the OpenID Connect providers that ingest calls. For a provider in the cluster,
  # name the port of its pod or its proxy's pod.
  signInEgress: [{ports: [{port: 443}]}]
  # -- Egress rules for the webhooks that workflows call, and for push services.
  workflowEgress: [{ports: [{port: 80}, {port: 443}]}]
  # -- Egress rules that let workflow reach the SMTP server, if email is configured.
  smtpEgress: [{ports: [{port: 465}, {port: 587}]}]
  # -- Egress rules that let media reach S3 and the servers that it mirrors files from.
  mediaEgress: [{ports: [{port: 80}, {port: 443}]}]
  # -- Egress rules that let ingest, workflow, media, backups and harnesses reach outgoing.proxy, if it is set.
  proxyEgress: [{ports: [{port: 3128}, {port: 8080}]}]
  # -- Egress rules that let harnesses reach the Kubernetes API, the relay's URL, model providers and allowed
  # hosts. If your network plugin routes the relay's URL to an ingress pod, add the pod's port.
  agentEgress: [{ports: [{port: 443}, {port: 6443}]}]
  # -- Egress rules that let the Job that generates the Secrets reach the Kubernetes API. The default allows
  # everything, because the API's port differs between clusters.
  keysEgress: [{}]
  # -- Egress peers for DNS. Empty allows any destination on dnsPort.
  dnsTo: []
  # -- Container port of the cluster's DNS pods.
  dnsPort: 53
  # -- Additional egress rules for components, Jobs and helm test, such as for a trace collector.
  extraEgress: []

serviceMonitor:
  # -- Create a Prometheus Operator ServiceMonitor.
  enabled: false
  # -- Labels that match your Prometheus's serviceMonitorSelector.
  labels: {}
  # -- Scrape interval.
  interval: 30s

prometheusRule:
  # -- Create a PrometheusRule with the alerts and SLO recording rules.
  enabled: false
  # -- Labels that match your Prometheus's ruleSelector.
  labels: {}
  # -- Labels added to every alert, for routing.
  alertLabels: {}
  # -- Names of alerts to omit.
  disabled: []
  # -- Overrides of SLO objectives, such as write-availability: 0.9995.
  objectives: {}

dashboards:
  # -- Create a ConfigMap with the dashboards, for Grafana's sidecar. One release per Grafana is enough.
  enabled: false
  # -- Labels that the sidecar watches.
  labels: {grafana_dashboard: "1"}
  # -- ConfigMap annotations, for example to select a folder.
  annotations: {}

keda:
  # -- Autoscale with KEDA ScaledObjects instead of HorizontalPodAutoscalers.
  enabled: false
  # -- URL of the Prometheus server that KEDA queries for autoscaling.targetGauges.
  prometheusURL: ""
  # -- Name of a TriggerAuthentication with a bearer token for Prometheus.
  authentication: ""

# Bundled Postgres and three-node NATS. NOT FOR PRODUCTION: no backups and no TLS.
evaluation:
  # -- Deploy the bundled Postgres and NATS.
  enabled: false
  # -- Storage class for the Postgres volume. Empty uses the cluster's default.
  storageClassName: ""
  # -- Node selector.
  nodeSelector: {}
  # -- Pod tolerations.
  tolerations: []
  postgres:
    # -- Postgres image.
    image: postgres:17-bookworm
    # -- User and group ID of the Postgres container.
    runAsUser: 999
    # -- Volume size. Cannot be changed after installation.
    storage: 8Gi
    # -- Resource requests and limits.
    resources:
      requests: {cpu: 100m, memory: 256Mi}
      limits: {memory: 1Gi}
  nats:
    # -- NATS image.
    image: nats:2.12-alpine
    # -- Resource requests and limits per NATS server.
    resources:
      requests: {cpu: 50m, memory: 128Mi}
      limits: {memory: 768Mi}
