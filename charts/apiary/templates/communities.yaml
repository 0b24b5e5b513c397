{{- with .Values.communities }}
{{- $ctx := dict "root" $ "name" "communities" }}
{{- $m := $.Values.migrations }}
{{- $pod := include "apiary.communitiesPod" (dict "root" $ "ctx" $ctx) }}
{{- $suffix := $m.useHelmHooks | ternary "" (printf "-%s" (sha256sum (printf "%s %v %v" $pod $m.activeDeadlineSeconds $m.backoffLimit) | trunc 8)) }}
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-weight" "1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "apiary.metadata" (merge (dict "suffix" $suffix "annotations" ($m.useHelmHooks | ternary $hook dict)) $ctx) | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int64 $m.activeDeadlineSeconds }}
  backoffLimit: {{ $m.backoffLimit }}
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- define "apiary.communitiesPod" -}}
{{- $v := .root.Values -}}
metadata:
  labels:
    {{- include "apiary.podLabels" (merge (dict "reserved" (dict "apiary/operator" "true") "labels" $v.jobs.podLabels) .ctx) | nindent 4 }}
  {{- with $v.jobs.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "apiary.podCommon" .root | nindent 2 }}
  {{- with include "apiary.scheduling" $v.jobs }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with (include "apiary.operatorSettings" .root | fromYaml).extraVolumes }}
  volumes:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  restartPolicy: Never
  securityContext:
    {{- include "apiary.podSecurity" 65532 | nindent 4 }}
  # Init containers create the communities in order. The main container creates the last one.
  {{- with initial $v.communities }}
  initContainers:
    {{- range $i, $c := . }}
    - {{- include "apiary.community" (dict "root" $.root "index" $i "community" $c) | nindent 6 }}
    {{- end }}
  {{- end }}
  containers:
    - {{- include "apiary.community" (dict "root" .root "index" (sub (len $v.communities) 1) "community" (last $v.communities)) | nindent 6 }}
{{- end -}}

{{- define "apiary.community" -}}
{{- $c := .community -}}
name: community-{{ .index }}
image: {{ include "apiary.image" (dict "root" .root "name" "apiary") }}
imagePullPolicy: {{ include "apiary.pullPolicy" .root.Values.image }}
args:
  - community
  - create
  - --if-missing
  - --ingest={{ include "apiary.fullname" .root }}-ingest-peers:{{ index (include "apiary.components" .root | fromYaml) "ingest" "port" }}
  - --access={{ $c.access | default "closed" }}
  {{- range $flag := list "owner" "name" "description" }}
  {{- with index $c $flag }}
  - {{ printf "--%s=%s" $flag . | quote }}
  {{- end }}
  {{- end }}
  - {{ $c.host | quote }}
  {{- range $c.aliases }}
  - {{ . | quote }}
  {{- end }}
securityContext:
  {{- include "apiary.containerSecurity" . | nindent 2 }}
{{ include "apiary.operatorContainer" .root }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
{{- end -}}
