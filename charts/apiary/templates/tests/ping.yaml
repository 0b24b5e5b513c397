{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
{{- $ctx := dict "root" . "name" "test" "labels" (merge (dict "apiary/operator" "true") (default dict .Values.jobs.podLabels)) "annotations" (merge $hook (default dict .Values.jobs.podAnnotations)) -}}
{{- $full := include "apiary.fullname" . -}}
{{- $s := include "apiary.settings" (dict "root" . "name" "gateway") | fromYaml -}}
{{- $image := include "apiary.image" (dict "root" . "name" "apiary") -}}
{{- $ingest := index (include "apiary.components" . | fromYaml) "ingest" -}}
# Creates a test community, publishes an event and waits for it on a second connection.
apiVersion: v1
kind: Pod
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  {{- include "apiary.podCommon" . | nindent 2 }}
  {{- with include "apiary.scheduling" .Values.jobs }}
  {{- . | nindent 2 }}
  {{- end }}
  restartPolicy: Never
  securityContext:
    {{- include "apiary.podSecurity" 65532 | nindent 4 }}
  initContainers:
    - name: community
      image: {{ $image }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [community, create, {{ .Values.test.host | quote }}, --access, open, --if-missing, --ingest, {{ $full }}-ingest-peers:{{ $ingest.port }}]
      securityContext:
        {{- include "apiary.containerSecurity" . | nindent 8 }}
      {{- include "apiary.operatorContainer" . | nindent 6 }}
      resources: &resources
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
  containers:
    - name: ping
      image: {{ $image }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [client, ping, --key, /key/client.key, --relay, {{ printf "ws://%s" .Values.test.host | quote }}, --connect, {{ $full }}-gateway:{{ $s.service.port }}]
      securityContext:
        {{- include "apiary.containerSecurity" . | nindent 8 }}
      {{- with .Values.jobs.extraEnv }}
      env:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      resources: *resources
      volumeMounts:
        - {name: key, mountPath: /key}
        {{- with .Values.jobs.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: key, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
    {{- with .Values.jobs.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
