{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "apiary.metadata" (dict "root" . "name" "metrics" "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/component
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "apiary.name" . | quote }}
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      relabelings:
        - {action: replace, targetLabel: relay, replacement: {{ include "apiary.relay" . | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- $p := .Values.prometheusRule }}
{{- $file := .Files.Get "monitoring/rules.yaml" | replace `relay!=""` (printf "relay=%q" (include "apiary.relay" .)) | fromYaml }}
{{- $unknown := concat (default list $p.disabled) (keys (default dict $p.objectives)) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "apiary.metadata" (dict "root" . "name" "rules" "labels" $p.labels) | nindent 2 }}
spec:
  groups:
    {{- range $file.groups }}
    - name: {{ .name }}
      rules:
        {{- range $rule := .rules }}
        {{- if .alert }}
        {{- $unknown = without $unknown .alert }}
        {{- $_ := merge .labels (default dict $p.alertLabels) (dict "namespace" $.Release.Namespace) }}
        {{- else if eq .record "apiary:slo_objective:ratio" }}
        {{- $unknown = without $unknown .labels.slo }}
        {{- with get (default dict $p.objectives) .labels.slo }}
        {{- $_ := set $rule "expr" (regexReplaceAll "^[0-9.]+" $rule.expr (toString .)) }}
        {{- end }}
        {{- end }}
        {{- if eq (toString .alert) "ApiaryBackupOverdue" }}
        {{- if not $.Values.backup.enabled }}{{ continue }}{{ end }}
        {{- $_ := set $rule "expr" (regexReplaceAll "[0-9]+$" $rule.expr (toString (int64 $.Values.backup.overdueHours))) }}
        {{- end }}
        {{- if not (has .alert $p.disabled) }}
        {{- list . | toYaml | nindent 8 }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule: unknown alert or SLO %s; see monitoring/rules.yaml" (join ", " .)) }}
{{- end }}
{{- end }}
{{- if .Values.dashboards.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "apiary.metadata" (merge (dict "root" . "name" "dashboards") (pick .Values.dashboards "labels" "annotations")) | nindent 2 }}
data:
  {{- range $path, $_ := .Files.Glob "monitoring/dashboards/*.json" }}
  apiary-{{ base $path }}: {{ $.Files.Get $path | fromJson | toJson | quote }}
  {{- end }}
{{- end }}
