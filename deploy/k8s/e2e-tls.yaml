# Internal TLS without cert-manager. The Secret holds one self-signed certificate for all services.
defaults:
  config: {auth.tls-ca: /tls/tls.crt, auth.tls-cert: /tls/tls.crt, auth.tls-key: /tls/tls.key}
  extraVolumes: &volumes [{name: internal, secret: {secretName: internal}}]
  extraVolumeMounts: &mounts [{name: internal, mountPath: /tls}]
jobs:
  extraEnv: [{name: APIARY_AUTH_TLS_CA, value: /tls/tls.crt}]
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
