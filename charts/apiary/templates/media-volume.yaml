{{- if not .Values.media.s3.bucket }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "apiary.metadata" (dict "root" . "name" "media" "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.media.persistence.storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.media.persistence.storage | quote }}}
{{- end }}
