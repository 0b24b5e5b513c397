---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7404"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7402"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_AUDIT_TARGETS: "dns:///apiary-audit-peers:7404"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_FANOUT_TARGETS: "dns:///apiary-fanout-peers:7402"
  APIARY_GATEWAY_LISTEN: "0.0.0.0:3000"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_MEDIA_TARGETS: "dns:///apiary-media-peers:7406"
  APIARY_PARTITIONS: "64"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
  APIARY_WORKFLOW_TARGETS: "dns:///apiary-workflow-peers:7405"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7401"
  APIARY_INGEST_STREAM_REPLICAS: "1"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DATA: "/data"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7406"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7403"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "20s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7405"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_PARTITIONS: "64"
---
# Source: apiary/templates/media-volume.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: "30Gi"}
---
# Source: apiary/templates/clients.yaml
apiVersion: v1
kind: Service
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: gateway
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-audit-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: audit
  ports:
    - {name: grpc, port: 7404, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-fanout-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: fanout
  ports:
    - {name: grpc, port: 7402, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-gateway-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: gateway
  ports:
    - {name: http, port: 3000, targetPort: http, appProtocol: http}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-ingest-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: ingest
  ports:
    - {name: grpc, port: 7401, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-media-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: media
  ports:
    - {name: grpc, port: 7406, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-search-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: search
  ports:
    - {name: grpc, port: 7403, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-workflow-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: workflow
  ports:
    - {name: grpc, port: 7405, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: audit
  template:
    metadata:
      labels:
        app.kubernetes.io/component: audit
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 5e6b3a6f0faade1c07f4e85cf2b0e7543161214e25657a911532def66f980c4e
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-audit
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: audit
          image: apiary/audit:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-audit}
          env:
            - name: APIARY_POSTGRES_URL
              valueFrom: {secretKeyRef: {name: "apiary-postgres", key: "url"}}
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: audit.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7404}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: fanout
  template:
    metadata:
      labels:
        app.kubernetes.io/component: fanout
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 0895b86688ac50ceeccbb4276684530c2f94e6f707dc69d5f74a190cfbbe65ac
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-fanout
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: fanout
          image: apiary/fanout:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-fanout}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: fanout.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7402}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/component: gateway
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 72cceeefec6fb2f9c2840cdf7a8b866abea73d24e88652e5abfddd5a4567aa5f
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-gateway
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: gateway
          image: apiary/gateway:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-gateway}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: gateway.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: http, containerPort: 3000}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: ingest
  template:
    metadata:
      labels:
        app.kubernetes.io/component: ingest
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 9133c8d60db8bb88fe7bc67133e4711f1904ad58c2417d56ddaf8e243e2ff51d
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-ingest
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: ingest
          image: apiary/ingest:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-ingest}
          env:
            - name: APIARY_POSTGRES_URL
              valueFrom: {secretKeyRef: {name: "apiary-postgres", key: "url"}}
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: ingest.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7401}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: media
  template:
    metadata:
      labels:
        app.kubernetes.io/component: media
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 979c70351b2330d60581c630eef3b94300ce6b4be43a1e65da6a0ce1d33f2542
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-media
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: media
          image: apiary/media:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-media}
          env:
            - name: APIARY_POSTGRES_URL
              valueFrom: {secretKeyRef: {name: "apiary-postgres", key: "url"}}
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: media.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7406}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 3Gi
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - mountPath: /data
              name: data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: apiary-media
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: search
  template:
    metadata:
      labels:
        app.kubernetes.io/component: search
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 5a61e81c1043b4f6047d4100fad4779099f74ab4944c96b18af6e0be30d24183
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-search
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: search
          image: apiary/search:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-search}
          env:
            - name: APIARY_POSTGRES_URL
              valueFrom: {secretKeyRef: {name: "apiary-postgres", key: "url"}}
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: search.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7403}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: workflow
  template:
    metadata:
      labels:
        app.kubernetes.io/component: workflow
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: e521fc344b983f8926fb1000ab475b64b53f935b7e123aee046fc5b49ded0e86
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: apiary-workflow
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: workflow
          image: apiary/workflow:dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-workflow}
          env:
            - name: APIARY_POSTGRES_URL
              valueFrom: {secretKeyRef: {name: "apiary-postgres", key: "url"}}
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: workflow.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: grpc, containerPort: 7405}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
---
# Source: apiary/templates/communities.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-communities-88585e2c
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: communities
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  activeDeadlineSeconds: 900
  backoffLimit: 10
  template:
    metadata:
      labels:
        apiary/operator: "true"
        app.kubernetes.io/component: communities
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Init containers create the communities in order. The main container creates the last one.
      containers:
        -
          name: community-0
          image: apiary/apiary:dev
          imagePullPolicy: IfNotPresent
          args:
            - community
            - create
            - --if-missing
            - --ingest=apiary-ingest-peers:7401
            - --access=open
            - "open.example"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
          - name: APIARY_AUTH_KEY
            valueFrom:
              secretKeyRef:
                key: operator.key
                name: apiary-auth
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
---
# Source: apiary/templates/migrate.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-migrate-bb50c465
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: migrate
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  activeDeadlineSeconds: 900
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/component: migrate
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Each attempt gets a new pod, which preserves the logs of failed attempts.
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: migrate
          image: apiary/apiary:dev
          imagePullPolicy: IfNotPresent
          args: [migrate, up]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: "apiary-postgres"
                  key: "url"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
---
# Source: apiary/templates/clients.yaml
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
spec:
  parentRefs:
    - name: public
      namespace: gateways
  hostnames:
    - open.example
  rules:
    - backendRefs:
        - {name: apiary-gateway, port: 80}
---
# Source: apiary/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: apiary-metrics
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: metrics
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
    release: prometheus
spec:
  jobLabel: app.kubernetes.io/component
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
  endpoints:
    - port: admin
      path: /metrics
      interval: "30s"
      relabelings:
        - {action: replace, targetLabel: relay, replacement: "apiary/apiary"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
# Source: apiary/templates/tests/selftest.yaml
# Exercises every service in a temporary community.
apiVersion: v1
kind: Pod
metadata:
  name: apiary-test
  namespace: "apiary"
  labels:
    apiary/operator: "true"
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.1.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: selftest
      image: apiary/apiary:dev
      imagePullPolicy: IfNotPresent
      args:
        - selftest
        - --ingest=apiary-ingest-peers:7401
        - --gateway=apiary-gateway:80
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
      - name: APIARY_AUTH_KEY
        valueFrom:
          secretKeyRef:
            key: operator.key
            name: apiary-auth
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
