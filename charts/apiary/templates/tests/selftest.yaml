{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
{{- $ctx := dict "root" . "name" "test" "labels" (merge (dict "apiary/operator" "true") (default dict .Values.jobs.podLabels)) "annotations" (merge $hook (default dict .Values.jobs.podAnnotations)) -}}
{{- $full := include "apiary.fullname" . -}}
{{- $s := include "apiary.settings" (dict "root" . "name" "gateway") | fromYaml -}}
{{- $image := include "apiary.image" (dict "root" . "name" "apiary") -}}
{{- $ingest := index (include "apiary.components" . | fromYaml) "ingest" -}}
# Exercises every service in a temporary community.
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
    {{- include "apiary.podSecurity" (dict "root" $) | nindent 4 }}
  containers:
    - name: selftest
      image: {{ $image }}
      imagePullPolicy: {{ include "apiary.pullPolicy" .Values.image }}
      args:
        - selftest
        - --ingest={{ $full }}-ingest-peers:{{ $ingest.port }}
        - --gateway={{ $full }}-gateway:{{ $s.service.port }}
        {{- with get (default dict $s.config) "gateway.path-prefix" }}
        - --path-prefix={{ . }}
        {{- end }}
      securityContext:
        {{- include "apiary.containerSecurity" . | nindent 8 }}
      {{- include "apiary.operatorContainer" . | nindent 6 }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
  {{- with (include "apiary.operatorSettings" . | fromYaml).extraVolumes }}
  volumes:
    {{- toYaml . | nindent 4 }}
  {{- end }}
