{{- range $agent := .Values.agents }}
{{- $ctx := dict "root" $ "name" (printf "agent-%s" .name) }}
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
      {{- include "apiary.podCommon" $ | nindent 6 }}
      {{- with include "apiary.scheduling" . }}
      {{- . | nindent 6 }}
      {{- end }}
      # The pause container then reaps the processes that the agent leaves behind.
      shareProcessNamespace: true
      securityContext:
        {{- include "apiary.podSecurity" 65532 | nindent 8 }}
      # The agent's image needs no copy of apiary.
      initContainers:
        - name: install
          image: {{ include "apiary.image" (dict "root" $ "name" "apiary") }}
          imagePullPolicy: {{ include "apiary.pullPolicy" $.Values.image }}
          command: [cp, /service, /apiary/apiary]
          securityContext:
            {{- include "apiary.containerSecurity" $ | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: apiary, mountPath: /apiary}
      containers:
        - name: agent
          image: {{ .image | quote }}
          command: [/apiary/apiary, agent, run]
          args:
            {{- concat (list (printf "--relay=%s" .relay) "--data=/data") (default list .flags) (list "--") .command | toYaml | nindent 12 }}
          # Without a sandbox, the agent could read a mounted token, but not the harness's environment.
          envFrom:
            - secretRef: {name: {{ .existingSecret | quote }}}
          env:
            {{- concat (list (dict "name" "HOME" "value" "/home/agent")) (default list .extraEnv) | toYaml | nindent 12 }}
          securityContext:
            {{- include "apiary.containerSecurity" $ | nindent 12 }}
          resources:
            {{- .resources | default (dict "requests" (dict "cpu" "100m" "memory" "512Mi") "limits" (dict "memory" "4Gi")) | toYaml | nindent 12 }}
          volumeMounts:
            - {name: apiary, mountPath: /apiary, readOnly: true}
            - {name: data, mountPath: /data}
            - {name: home, mountPath: /home/agent}
            - {name: tmp, mountPath: /tmp}
            {{- with .extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: apiary, emptyDir: {}}
        - name: data
          persistentVolumeClaim: {claimName: {{ (include "apiary.metadata" $ctx | fromYaml).name }}}
        - {name: home, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        {{- with .extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests: {storage: {{ .storage | default "20Gi" | quote }}}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "apiary.metadata" $ctx | nindent 2 }}
spec:
  {{- include "apiary.podSelector" $ctx | nindent 2 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "apiary.dnsEgress" $ | nindent 4 }}
    {{- with $.Values.networkPolicy.agentEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
