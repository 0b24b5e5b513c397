{{- if .Values.evaluation.enabled }}
{{- $e := .Values.evaluation }}
{{- $full := include "apiary.fullname" . }}
{{- $pg := dict "root" . "name" "postgres" }}
{{- $nats := dict "root" . "name" "nats" }}
# Bundled Postgres and NATS for evaluation. NOT FOR PRODUCTION.
apiVersion: v1
kind: Secret
metadata:
  {{- include "apiary.metadata" (dict "root" . "name" "evaluation") | nindent 2 }}
stringData:
  postgres-password: {{ $e.postgres.password | quote }}
  postgres-url: postgres://apiary:{{ include "apiary.userinfo" $e.postgres.password }}@{{ $full }}-postgres:5432/apiary?sslmode=disable
  # Quoted twice because NATS parses environment variables as configuration syntax.
  nats-password: {{ $e.nats.password | quote | quote }}
  nats-url: nats://apiary:{{ include "apiary.userinfo" $e.nats.password }}@{{ $full }}-nats:4222
  {{- if not .Values.relayKey.existingSecret }}
  # This key is a BIP-340 test vector. Set relayKey.existingSecret to use your own.
  {{ .Values.relayKey.secretKey | quote }}: b7e151628aed2a6abf7158809cf4f3c762e7160f38b4da56a784d9045190cfef
  {{ .Values.relayKey.publicKey | quote }}: dff1d77f2a671c5f36183726db2341be58feae1da2deced843240f7b502ba659
  {{- end }}
  {{- if not .Values.auth.existingSecret }}
  # These keys are public. Set auth.existingSecret to use your own.
  {{- range append (include "apiary.components" . | fromYaml | keys | sortAlpha) "operator" }}
  {{ . }}.key: insecure-evaluation-only-key-{{ . }}
  {{- end }}
  {{- if not .Values.escrowSecret.existingSecret }}
  {{ .Values.escrowSecret.secretKey | quote }}: insecure-evaluation-only-escrow-secret
  {{- end }}
  trusted-keys: >-
    audit:cdabaea3ed6a6ad947ca1ce3c4a5685dc29008429b805f059c65ae1faa4548be,
    fanout:1f071218dc7041505f0ac015fd072a3dcb2c0de26d0d0901ed0a069b53828c02,
    gateway:490ccefc882f082f85116dde3c7ac4733d422e29b0b53f3825c2ad5b100d0013,
    ingest:d3eb8191ccb2f7015e61775e0bd9a43580e94a7fbc5dcc2f3d98a766e5498d5c,
    media:0e59f1dc7461cc3c43b162fe7fb2920eb1628662990ed43d1c28f587bcad96f5,
    operator:9782aca9c78047ad649f5c1ceff57bc09b4969a1f3fbb6fb6712c3f57031af2f,
    search:b76239a0b4d4611a43a19594d8354c7841c20265d202e13255fcb477f873ada3,
    workflow:f0921604641efe1092f18df4e91f6785566ac9b55c8319f0c08ae045ea538f44
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "apiary.metadata" $pg | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "apiary.selector" $pg | nindent 4 }}
  ports:
    - {name: postgres, port: 5432, targetPort: postgres, appProtocol: tcp}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "apiary.metadata" $pg | nindent 2 }}
spec:
  serviceName: {{ $full }}-postgres
  replicas: 1
  selector:
    matchLabels:
      {{- include "apiary.selector" $pg | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "apiary.podLabels" $pg | nindent 8 }}
    spec:
      {{- include "apiary.podCommon" . | nindent 6 }}
      {{- with include "apiary.scheduling" $e }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "apiary.podSecurity" (dict "root" $ "id" $e.postgres.runAsUser) | nindent 8 }}
      containers:
        - name: postgres
          image: {{ $e.postgres.image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [-c, max_connections={{ max 200 (add 3 (include "apiary.postgresConnections" $)) }}]
          securityContext:
            {{- include "apiary.containerSecurity" . | nindent 12 }}
          env:
            - {name: POSTGRES_USER, value: apiary}
            - {name: POSTGRES_DB, value: apiary}
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "apiary.evaluationSecret" . }}, key: postgres-password}}
          ports:
            - {name: postgres, containerPort: 5432}
          readinessProbe:
            exec: {command: [pg_isready, -q, -h, 127.0.0.1, -U, apiary, -d, apiary]}
            periodSeconds: 5
            timeoutSeconds: 3
          {{- with $e.postgres.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: run, mountPath: /var/run/postgresql}
            - {name: tmp, mountPath: /tmp}
            - {name: shm, mountPath: /dev/shm}
      volumes:
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: 256Mi}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $e.storageClassName }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ $e.postgres.storage }}}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "apiary.metadata" $nats | nindent 2 }}
data:
  nats.conf: |
    {{- include "apiary.natsConfig" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "apiary.metadata" $nats | nindent 2 }}
spec:
  clusterIP: None
  # NATS servers must discover each other to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "apiary.selector" $nats | nindent 4 }}
  ports:
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}
    - {name: cluster, port: 6222, targetPort: cluster, appProtocol: tcp}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "apiary.metadata" $nats | nindent 2 }}
spec:
  serviceName: {{ $full }}-nats
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "apiary.selector" $nats | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "apiary.podLabels" $nats | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum (include "apiary.natsConfig" .) }}
    spec:
      {{- include "apiary.podCommon" . | nindent 6 }}
      {{- with include "apiary.scheduling" $e }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "apiary.podSecurity" (dict "root" $) | nindent 8 }}
      containers:
        - name: nats
          image: {{ $e.nats.image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [--config, /etc/nats/nats.conf]
          securityContext:
            {{- include "apiary.containerSecurity" . | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NATS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "apiary.evaluationSecret" . }}, key: nats-password}}
          ports:
            - {name: nats, containerPort: 4222}
            - {name: cluster, containerPort: 6222}
            - {name: monitor, containerPort: 8222}
          startupProbe:
            httpGet: {path: /healthz, port: monitor}
            periodSeconds: 2
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
            periodSeconds: 5
          {{- with $e.nats.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/nats, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: {{ $full }}-nats}}
        - {name: tmp, emptyDir: {}}
        - {name: data, emptyDir: {}}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "apiary.metadata" $pg | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $pg | nindent 2 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 5432}]
      from:
        {{- range $name, $component := include "apiary.components" . | fromYaml }}
        {{- if $component.postgres }}
        - {{- include "apiary.podSelector" (dict "root" $ "name" $name) | nindent 10 }}
        {{- end }}
        {{- end }}
        - {{- include "apiary.podSelector" (dict "root" . "name" "migrate") | nindent 10 }}
        {{- if .Values.backup.enabled }}
        - {{- include "apiary.podSelector" (dict "root" . "name" "backup") | nindent 10 }}
        {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "apiary.metadata" $nats | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $nats | nindent 2 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 4222}]
      from:
        {{- range $name, $component := include "apiary.components" . | fromYaml }}
        {{- if $component.nats }}
        - {{- include "apiary.podSelector" (dict "root" $ "name" $name) | nindent 10 }}
        {{- end }}
        {{- end }}
    - ports: [{port: 6222}]
      from:
        - {{- include "apiary.podSelector" $nats | nindent 10 }}
  egress:
    {{- include "apiary.dnsEgress" . | nindent 4 }}
    - ports: [{port: 6222}]
      to:
        - {{- include "apiary.podSelector" $nats | nindent 10 }}
{{- end }}
{{- end }}

{{- /* Escapes a password for a URL's userinfo, where + does not mean a space. */ -}}
{{- define "apiary.userinfo" -}}{{ . | urlquery | replace "+" "%20" }}{{- end -}}

{{- define "apiary.natsConfig" -}}
{{- $full := include "apiary.fullname" . -}}
server_name: $POD_NAME
http: 8222
jetstream {
  store_dir: /data
  max_mem: 256M
}
authorization { user: apiary, password: $NATS_PASSWORD }
cluster {
  name: {{ $full | quote }}
  listen: 0.0.0.0:6222
  routes: [
    {{- range until 3 }}
    nats://{{ $full }}-nats-{{ . }}.{{ $full }}-nats:6222
    {{- end }}
  ]
}
{{- end -}}
