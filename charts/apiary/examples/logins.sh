#!/bin/sh
# Prints Secrets with a new random database password for each service. Run it once:
#
#   ./logins.sh | kubectl create -n apiary -f -
#
# A chart cannot generate passwords, because tools such as Argo CD render it again on every sync.
set -eu

urls=
for service in ingest search audit workflow media; do
	password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
	urls="$urls
  $service: postgres://apiary_$service:${password:?}@apiary-db-rw:5432/apiary"
	cat <<END
apiVersion: v1
kind: Secret
metadata:
  name: apiary-db-$service
  labels: {cnpg.io/reload: "true"}
type: kubernetes.io/basic-auth
stringData: {username: apiary_$service, password: "$password"}
---
END
done
cat <<END
apiVersion: v1
kind: Secret
metadata:
  name: apiary-db-logins
stringData:$urls
END
