{{- if .Values.backup.enabled }}
{{- $v := .Values }}
{{- $b := $v.backup }}
{{- $ctx := dict "root" . "name" "backup" }}
{{- $s3 := $v.media.s3 }}
{{- $separateSecret := and $v.postgres.migration.existingSecret (not $v.evaluation.enabled) | empty | not }}
{{- if not (and $b.recipients $b.existingClaim) }}
{{- fail "backup.enabled requires backup.recipients and backup.existingClaim" }}
{{- end }}
{{- $jobs := deepCopy $v.jobs }}
{{- if not $s3.bucket }}
{{- /* Media's ReadWriteOnce volume can be mounted only on its node. */}}
{{- $media := dict "matchLabels" (include "apiary.selector" (dict "root" . "name" "media") | fromYaml) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $media }}
{{- $jobs = mergeOverwrite $jobs (dict "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term)))) }}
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
      backoffLimit: 2
      template:
        metadata:
          labels:
            {{- include "apiary.podLabels" (merge (dict "labels" $jobs.podLabels) $ctx) | nindent 12 }}
          {{- with $jobs.podAnnotations }}
          annotations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "apiary.podCommon" . | nindent 10 }}
          {{- with include "apiary.scheduling" $jobs }}
          {{- . | nindent 10 }}
          {{- end }}
          {{- with $b.serviceAccountName }}
          serviceAccountName: {{ . | quote }}
          {{- end }}
          restartPolicy: Never
          securityContext:
            {{- include "apiary.podSecurity" 65532 | nindent 12 }}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: {{ $b.existingClaim | quote }}}
            {{- if not $s3.bucket }}
            - name: data
              persistentVolumeClaim: {claimName: {{ include "apiary.fullname" . }}-media}
            {{- end }}
            {{- with $jobs.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          containers:
            - name: backup
              image: {{ include "apiary.image" (dict "root" . "name" "apiary") }}
              imagePullPolicy: {{ $v.image.pullPolicy }}
              args:
                - backup
                - /backups
                - --keep={{ int64 $b.keep }}
                {{- range $b.recipients }}
                - {{ printf "--recipient=%s" . | quote }}
                {{- end }}
                {{- if $s3.bucket }}
                {{- range $key, $value := omit $s3 "existingSecret" }}
                - {{ printf "--media.s3.%s=%s" $key $value | quote }}
                {{- end }}
                {{- else }}
                - --data=/data
                {{- end }}
              securityContext:
                {{- include "apiary.containerSecurity" . | nindent 16 }}
              env:
                - name: DATABASE_URL
                  valueFrom:
                    secretKeyRef:
                      name: {{ $separateSecret | ternary $v.postgres.migration.existingSecret (include "apiary.postgresSecret" .) | quote }}
                      key: {{ $separateSecret | ternary $v.postgres.migration.urlKey (include "apiary.postgresKey" .) | quote }}
                {{- with $v.relayKey.existingSecret | default (and $v.evaluation.enabled (include "apiary.evaluationSecret" .)) }}
                - name: APIARY_INGEST_RELAY_KEY
                  valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: {{ $v.relayKey.secretKey | quote }}}}
                {{- end }}
                {{- with $v.auditKey.existingSecret }}
                - name: APIARY_AUDIT_SIGNING_KEY
                  valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: {{ $v.auditKey.secretKey | quote }}}}
                {{- end }}
                {{- if $s3.existingSecret }}
                {{- range list "access-key" "secret-key" }}
                - name: {{ include "apiary.env" (printf "media.s3.%s" .) }}
                  valueFrom: {secretKeyRef: {name: {{ $s3.existingSecret | quote }}, key: {{ . }}}}
                {{- end }}
                {{- end }}
                {{- with $jobs.extraEnv }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                {{- if not $s3.bucket }}
                - {name: data, mountPath: /data, readOnly: true}
                {{- end }}
                {{- with $jobs.extraVolumeMounts }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              {{- with $b.resources }}
              resources:
                {{- toYaml . | nindent 16 }}
              {{- end }}
{{- end }}
