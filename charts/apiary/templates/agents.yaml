{{- range $agent := .Values.agents }}
{{- $ctx := dict "root" $ "name" (printf "agent-%s" .name) "suffix" "" }}
{{- $name := printf "%s-%s" (include "apiary.fullname" $) $ctx.name }}
{{- $turns := default dict .turns }}
{{- /* A namespace is cluster-wide, so its name includes a hash of the release's. */}}
{{- $namespace := printf "%s-%s" ($name | trunc 56 | trimSuffix "-") (printf "%s/%s" $.Release.Namespace $name | sha256sum | trunc 6) }}
{{- $namespace = $turns.existingNamespace | default $namespace }}
{{- $inNamespace := set (include "apiary.metadata" $ctx | fromYaml) "namespace" $namespace | toYaml }}
{{- $s := deepCopy . }}
{{- include "apiary.outgoing" (dict "root" $ "settings" $s) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "apiary.selector" $ctx | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "apiary.podLabels" $ctx | nindent 8 }}
      {{- with .podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- set (include "apiary.podCommon" $ | fromYaml) "automountServiceAccountToken" true | toYaml | nindent 6 }}
      {{- with include "apiary.scheduling" . }}
      {{- . | nindent 6 }}
      {{- end }}
      serviceAccountName: {{ $name }}
      # The harness saves the files of its running turns before it exits.
      terminationGracePeriodSeconds: 120
      securityContext:
        {{- include "apiary.podSecurity" (dict "root" $) | nindent 8 }}
      containers:
        - name: harness
          image: {{ include "apiary.image" (dict "root" $ "name" "apiary") }}
          imagePullPolicy: {{ include "apiary.pullPolicy" (dict "root" $ "name" "apiary") }}
          {{- $args := list "agent" "run" (printf "--relay=%s" .relay) "--data=/data" (printf "--admin-listen=0.0.0.0:%s" (include "apiary.adminPort" $)) }}
          {{- $args = concat $args (list "--sandbox=kubernetes" (printf "--namespace=%s" $namespace) (printf "--image=%s" .image)) }}
          {{- if $.Values.platformAssignsIDs }}{{ $args = append $args "--platform-assigns-ids" }}{{ end }}
          {{- if $turns.allowNodeAccess }}{{ $args = append $args "--allow-node-access" }}{{ end }}
          {{- with omit $turns "quota" "existingNamespace" "allowNodeAccess" }}{{ $args = append $args (printf "--pod-spec=%s" (toJson .)) }}{{ end }}
          args:
            {{- concat $args (default list .flags) (list "--") .command | toYaml | nindent 12 }}
          envFrom:
            - secretRef: {name: {{ .existingSecret | quote }}}
          {{- with $s.extraEnv }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: admin, containerPort: {{ include "apiary.adminPort" $ }}}
          # The harness is ready once a turn's pod has passed its tests.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
          securityContext:
            {{- include "apiary.containerSecurity" $ | nindent 12 }}
          resources:
            {{- .resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "2Gi")) | toYaml | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- with $s.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ $name }}}
        {{- with $s.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "apiary.metadata" (merge (dict "annotations" (dict "helm.sh/resource-policy" "keep")) $ctx) | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests: {storage: {{ .storage | default "20Gi" | quote }}}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "apiary.selector" $ctx | nindent 4 }}
  ports:
    - {name: admin, port: {{ include "apiary.adminPort" $ }}, targetPort: admin, appProtocol: http}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
{{- if not $turns.existingNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  {{- $labels := dict "pod-security.kubernetes.io/enforce" "restricted" }}
  {{- set (omit (include "apiary.metadata" (merge (dict "labels" $labels) $ctx) | fromYaml) "namespace") "name" $namespace | toYaml | nindent 2 }}
{{- end }}
---
# This policy does not depend on networkPolicy.enabled, because the harness runs no turn without it.
# Helm keeps it, because a turn can still be running when the rest of the agent has been deleted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- merge (dict "annotations" (dict "helm.sh/resource-policy" "keep")) (fromYaml $inNamespace) | toYaml | nindent 2 }}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
{{- /* A namespace's admin cannot create a quota, so an existing namespace gets one only on request. */}}
{{- if or $turns.quota (not $turns.existingNamespace) }}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  {{- $inNamespace | nindent 2 }}
spec:
  hard:
    {{- range $resource, $limit := merge (deepCopy (default dict $turns.quota)) (dict "pods" 16) }}
    {{ $resource | quote }}: {{ include "apiary.text" $limit | quote }}
    {{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $inNamespace | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create, get, delete, deletecollection]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [create, get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $inNamespace | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace | quote }}}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $ctx | nindent 2 }}
  policyTypes: [Ingress, Egress]
  {{- with $.Values.networkPolicy.metricsFrom }}
  ingress:
    - ports: [{port: {{ include "apiary.adminPort" $ }}}]
      from:
        {{- toYaml . | nindent 8 }}
  {{- end }}
  egress:
    {{- include "apiary.dnsEgress" $ | nindent 4 }}
    {{- with include "apiary.proxyEgress" $ }}
    {{- . | trim | nindent 4 }}
    {{- end }}
    {{- with $.Values.networkPolicy.agentEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
