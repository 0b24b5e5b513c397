{{- if .Values.internalTLS.issuer }}
{{- range $name, $component := include "apiary.components" . | fromYaml }}
{{- if eq $component.protocol "grpc" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "apiary.metadata" (dict "root" $ "name" $name) | nindent 2 }}
spec:
  secretName: {{ include "apiary.fullname" $ }}-{{ $name }}-tls
  dnsNames: [{{ $name }}.apiary.internal]
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  issuerRef: {name: {{ $.Values.internalTLS.issuer | quote }}, kind: {{ $.Values.internalTLS.issuerKind }}}
{{- end }}
{{- end }}
{{- end }}
