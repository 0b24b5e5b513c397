{{- /* Adds a volume with some entries of a Secret, and environment variables, to a pod's settings.
Arguments: settings, volume, secret, keys, env. The volume is mounted at /etc/apiary/VOLUME. */ -}}
{{- define "apiary.mountSecret" -}}
{{- $s := .settings -}}
{{- $items := list -}}
{{- range .keys }}{{ $items = append $items (dict "key" . "path" .) }}{{ end -}}
{{- $volume := dict "name" .volume "secret" (dict "secretName" .secret "items" $items) -}}
{{- $mount := dict "name" .volume "mountPath" (printf "/etc/apiary/%s" .volume) "readOnly" true -}}
{{- $env := list -}}
{{- range $name, $value := .env }}{{ $env = append $env (dict "name" $name "value" $value) }}{{ end -}}
{{- $_ := set $s "extraVolumes" (append (default list $s.extraVolumes) $volume) -}}
{{- $_ := set $s "extraVolumeMounts" (append (default list $s.extraVolumeMounts) $mount) -}}
{{- $_ := set $s "extraEnv" (concat $env (default list $s.extraEnv)) -}}
{{- end -}}

{{- /* Makes a pod verify the Postgres server. Arguments: root, settings. */ -}}
{{- define "apiary.postgresTLS" -}}
{{- with .root.Values.postgres.caSecret -}}
{{- $env := dict "PGSSLMODE" "verify-full" "PGSSLROOTCERT" "/etc/apiary/postgres/ca.crt" -}}
{{- include "apiary.mountSecret" (dict "settings" $.settings "volume" "postgres" "secret" . "keys" (list "ca.crt") "env" $env) -}}
{{- end -}}
{{- end -}}

{{- /* Enables internal TLS in a pod. The gateway and operator pods serve no internal calls, so they get
only the CA, from ingest's Secret. Arguments: root, name, settings. */ -}}
{{- define "apiary.internalTLS" -}}
{{- $tls := .root.Values.internalTLS -}}
{{- if $tls.issuer -}}
{{- $owner := "ingest" -}}
{{- $keys := list "ca.crt" -}}
{{- $env := dict "APIARY_AUTH_TLS_CA" "/etc/apiary/tls/ca.crt" -}}
{{- if not (has .name (list "gateway" "operator")) -}}
{{- $owner = .name -}}
{{- $keys = list "ca.crt" "tls.crt" "tls.key" -}}
{{- $_ := set $env "APIARY_AUTH_TLS_CERT" "/etc/apiary/tls/tls.crt" -}}
{{- $_ := set $env "APIARY_AUTH_TLS_KEY" "/etc/apiary/tls/tls.key" -}}
{{- end -}}
{{- if and $tls.nats (ne .name "operator") }}{{ $_ := set $env "APIARY_NATS_CA" "/etc/apiary/tls/ca.crt" }}{{ end -}}
{{- $secret := printf "%s-%s-tls" (include "apiary.fullname" .root) $owner -}}
{{- include "apiary.mountSecret" (dict "settings" .settings "volume" "tls" "secret" $secret "keys" $keys "env" $env) -}}
{{- end -}}
{{- end -}}

{{- /* .Values.jobs for a pod that runs operator commands. */ -}}
{{- define "apiary.operatorSettings" -}}
{{- $jobs := deepCopy .Values.jobs -}}
{{- include "apiary.internalTLS" (dict "root" . "name" "operator" "settings" $jobs) -}}
{{- toYaml $jobs -}}
{{- end -}}
