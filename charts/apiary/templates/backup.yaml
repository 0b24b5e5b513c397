{{- if .Values.backup.enabled }}
{{- $v := .Values }}
{{- $b := $v.backup }}
{{- $ctx := dict "root" . "name" "backup" }}
{{- if or (not $b.recipients) (eq (empty $b.s3.bucket) (empty $b.existingClaim)) }}
{{- fail "backup.enabled requires backup.recipients, and either backup.s3.bucket or backup.existingClaim" }}
{{- end }}
{{- $args := list "backup" (include "apiary.archiveDir" .) (printf "--keep=%d" (int64 $b.keep)) }}
{{- range $b.recipients }}
{{- $args = append $args (printf "--recipient=%s" .) }}
{{- end }}
{{- if $v.networkPolicy.enabled }}
{{- $p := $v.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $ctx | nindent 2 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "apiary.dnsEgress" . | nindent 4 }}
    {{- include "apiary.postgresEgress" (dict "root" . "to" $p.migrationTo "port" $p.migrationPort) | nindent 4 }}
    {{- with $p.mediaEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with include "apiary.proxyEgress" . }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- with include "apiary.extraEgress" . }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  schedule: {{ $b.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int64 $b.activeDeadlineSeconds }}
      # With the backoff, five retries take about five minutes.
      backoffLimit: 5
      template:
        {{- include "apiary.backupPod" (dict "root" . "args" $args) | nindent 8 }}
{{- end }}
