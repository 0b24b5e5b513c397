{{- with .Values.restore }}
{{- if .archive }}
{{- if not $.Values.backup.enabled }}
{{- fail "restore.archive requires backup.enabled, whose values locate the archives" }}
{{- end }}
{{- $args := list "restore" (print (include "apiary.archiveDir" $) .archive) "--identity=/identity/backup.key" }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "apiary.metadata" (dict "root" $ "name" "restore") | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int64 $.Values.backup.activeDeadlineSeconds }}
  # A failed restore changes nothing. With the backoff, five retries take about five minutes.
  backoffLimit: 5
  template:
    {{- include "apiary.backupPod" (dict "root" $ "args" (concat $args .extraArgs) "identity" .identitySecret) | nindent 4 }}
{{- end }}
{{- end }}
