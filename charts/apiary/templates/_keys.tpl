{{- /* The name of the Secret with the files of apiary auth keygen. */ -}}
{{- define "apiary.authSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-generated-keys" (include "apiary.fullname" .)) -}}
{{- end -}}

{{- /* The variables with one caller's key and everyone's public keys. A pod never receives another caller's key.
Arguments: root, name. */ -}}
{{- define "apiary.authKey" -}}
- name: APIARY_AUTH_KEY
  valueFrom: {secretKeyRef: {name: {{ include "apiary.authSecret" .root | quote }}, key: {{ .name }}.key}}
- name: APIARY_AUTH_TRUSTED_KEYS
  valueFrom: {secretKeyRef: {name: {{ include "apiary.authSecret" .root | quote }}, key: trusted-keys}}
{{- end -}}

{{- /* The variables with the keys that belong to the data, as far as the listed services use them. A key without
a Secret of its own comes from that of dataKeys, or else from that of the service keys. Either can lack it if the
operator has made that Secret. The gateway can do without the relay's public key, which no file of dataKeys has.
An extraEnv that sets a variable or its file replaces it. Arguments: root, services, settings. */ -}}
{{- define "apiary.dataKeys" -}}
{{- $v := .root.Values -}}
{{- $names := list -}}
{{- range .settings.extraEnv }}{{ $names = append $names (trimSuffix "_FILE" .name) }}{{ end -}}
{{- range list
  (dict "service" "audit" "variable" "APIARY_AUDIT_SIGNING_KEY" "values" $v.auditKey "field" "secretKey" "entry" "audit-key" "file" "audit.key")
  (dict "service" "gateway" "variable" "APIARY_GATEWAY_RELAY_PUBKEY" "values" $v.relayKey "field" "publicKey" "entry" "relay-pubkey" "file" "")
  (dict "service" "ingest" "variable" "APIARY_INGEST_ESCROW_SECRET" "values" $v.escrowSecret "field" "secretKey" "entry" "escrow-secret" "file" "escrow.key")
  (dict "service" "ingest" "variable" "APIARY_INGEST_RELAY_KEY" "values" $v.relayKey "field" "secretKey" "entry" "relay-key" "file" "relay.key") }}
{{- $secret := include "apiary.authSecret" $.root }}
{{- $key := .entry }}
{{- $optional := false }}
{{- if .values.existingSecret }}
{{- $secret = .values.existingSecret }}
{{- $key = get .values .field }}
{{- else if $v.dataKeys.existingSecret }}
{{- $secret = $v.dataKeys.existingSecret }}
{{- $key = .file }}
{{- $optional = ne .file "relay.key" }}
{{- else if $v.auth.existingSecret }}
{{- $key = get .values .field }}
{{- $optional = true }}
{{- end }}
{{- if and $key (has .service $.services) (not (has .variable $names)) }}
- name: {{ .variable }}
  valueFrom: {secretKeyRef: {name: {{ $secret | quote }}, key: {{ $key | quote }}{{ if $optional }}, optional: true{{ end }}}}
{{- end }}
{{- end }}
{{- end -}}
