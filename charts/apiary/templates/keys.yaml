{{- /* A template cannot generate a secret: tools such as Argo CD render it again on every sync, and without access to
the cluster. So a Job creates the Secrets. They are in no manifest, and nothing prunes or uninstalls them. */}}
{{- if or .Values.evaluation.enabled (not .Values.auth.existingSecret) }}
{{- $m := .Values.migrations }}
{{- $name := printf "%s-keys" (include "apiary.fullname" .) }}
{{- $ctx := dict "root" . "name" "keys" }}
{{- $pod := include "apiary.keysPod" $ctx }}
{{- $suffix := $m.useHelmHooks | ternary "" (printf "-%s" (sha256sum (printf "%s %v" $pod $m.backoffLimit) | trunc 8)) }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-2" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- $before := merge (dict "helm.sh/hook-weight" "-4") (omit $hook "helm.sh/hook-output-log-policy") }}
{{- $metadata := include "apiary.metadata" (merge (dict "annotations" ($m.useHelmHooks | ternary $before dict)) $ctx) }}
{{- /* Helm orders the hooks of one weight by name, and only an admin may bind a Role that does not exist yet. */}}
{{- $binding := merge (dict "helm.sh/hook-weight" "-3") $before }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
---
# The Job can request no Secret, and change or delete none.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "apiary.metadata" (merge (dict "annotations" ($m.useHelmHooks | ternary $binding dict)) $ctx) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $ctx | nindent 2 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "apiary.dnsEgress" . | nindent 4 }}
    {{- with .Values.networkPolicy.keysEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with include "apiary.extraEgress" . }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "apiary.metadata" (merge (dict "suffix" $suffix "annotations" ($m.useHelmHooks | ternary $hook dict)) $ctx) | nindent 2 }}
spec:
  backoffLimit: {{ $m.backoffLimit }}
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- /* The pod takes no account, sidecar, variable or volume from .Values.jobs, because those serve the database. */}}
{{- define "apiary.keysPod" -}}
{{- $v := .root.Values -}}
{{- $full := include "apiary.fullname" .root -}}
{{- $entries := dict -}}
{{- if not $v.auth.existingSecret }}{{ $_ := set $entries (include "apiary.authSecret" .root) "trusted-keys" }}{{ end -}}
{{- if $v.evaluation.enabled }}{{ $_ := set $entries (include "apiary.evaluationSecret" .root) "nats-password" }}{{ end -}}
{{- /* Argo CD prunes what has the instance label and is in no manifest, and the Secrets outlast every version. */ -}}
{{- $labels := omit (include "apiary.labels" . | fromYaml) "app.kubernetes.io/instance" "app.kubernetes.io/version" "helm.sh/chart" -}}
metadata:
  labels:
    {{- include "apiary.podLabels" (merge (dict "labels" $v.jobs.podLabels) .) | nindent 4 }}
  {{- with $v.jobs.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- set (include "apiary.podCommon" .root | fromYaml) "automountServiceAccountToken" true | toYaml | nindent 2 }}
  {{- with include "apiary.scheduling" $v.jobs }}
  {{- . | nindent 2 }}
  {{- end }}
  serviceAccountName: {{ $full }}-keys
  restartPolicy: Never
  securityContext:
    {{- include "apiary.podSecurity" (dict "root" .root) | nindent 4 }}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
    {{- /* One entry of each Secret shows that it exists. That of the keys is public. */}}
    - name: existing
      projected:
        sources:
          {{- range $secret, $entry := $entries }}
          - secret: {name: {{ $secret | quote }}, optional: true, items: [{key: {{ $entry }}, path: {{ $secret | quote }}}]}
          {{- end }}
  containers:
    - name: keys
      image: {{ include "apiary.image" (dict "root" .root "name" "apiary") }}
      imagePullPolicy: {{ include "apiary.pullPolicy" (dict "root" .root "name" "apiary") }}
      args:
        - auth
        - create-secrets
        - --namespace={{ .root.Release.Namespace }}
        {{- if not $v.auth.existingSecret }}
        - --keys={{ include "apiary.authSecret" .root }}
        {{- end }}
        {{- if $v.evaluation.enabled }}
        - --passwords={{ include "apiary.evaluationSecret" .root }}
        - --release={{ $full }}
        {{- end }}
        - --existing=/existing
        {{- range $key, $value := $labels }}
        - {{ printf "--label=%s=%s" $key $value | quote }}
        {{- end }}
        {{- range $key, $value := $v.commonAnnotations }}
        - {{ printf "--annotation=%s=%s" $key $value | quote }}
        {{- end }}
      securityContext:
        {{- include "apiary.containerSecurity" .root | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: existing, mountPath: /existing, readOnly: true}
      {{- with $v.migrations.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end -}}
