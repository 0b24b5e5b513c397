#!/usr/bin/env bash
# Checks that an unrelated pod in a release's namespace reaches no port of the services, Postgres or NATS,
# except the gateway's client port. As a control, temporary policies then admit that pod, which must reach
# them all. The check fails if the cluster does not enforce NetworkPolicy.
#
# usage: check-policies.sh NAMESPACE IMAGE     IMAGE needs bash, which the apiary image has
set -euo pipefail
namespace=$1
selectors=(app.kubernetes.io/part-of=apiary app.kubernetes.io/name=nats cnpg.io/cluster=apiary-db)
k() { kubectl -n "$namespace" "$@"; }
fail() {
	echo "check-policies: $*" >&2
	exit 1
}
# ports SELECTOR prints POD/ADDRESS/PORT for each port of the running pods, except the one for clients.
ports() {
	# shellcheck disable=SC2016 # a Go template
	k get pods -l "$1" --field-selector status.phase=Running -o go-template='
		{{- range $pod := .items }}{{ range .spec.containers }}{{ $container := .name }}{{ range .ports }}
		{{- if not (or $pod.metadata.deletionTimestamp (and (eq $container "gateway") (eq .name "http"))) }}
		{{- printf "%s/%s/%v\n" $pod.metadata.name $pod.status.podIP .containerPort }}
		{{- end }}{{ end }}{{ end }}{{ end }}'
}
# reachable prints the targets that accept a connection from the unrelated pod.
reachable() {
	# shellcheck disable=SC2016,SC2086 # the pod expands the script, with one argument per target
	k exec stranger -- bash -c 'for target; do
		timeout 5 bash -c ": </dev/tcp/${target#*/}" 2>/dev/null && echo "$target" &
	done; wait' - $targets | sort
}

trap 'k delete pod,networkpolicy -l app.kubernetes.io/name=stranger >/dev/null' EXIT
k create -f - >/dev/null <<POD
apiVersion: v1
kind: Pod
metadata: {name: stranger, labels: {app.kubernetes.io/name: stranger}}
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 0
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: stranger
      image: $2
      command: [sleep, "600"]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
POD
k wait --for=condition=Ready --timeout=5m pod/stranger >/dev/null

targets=$(for selector in "${selectors[@]}"; do ports "$selector"; done | sort -u)
for port in {7401..7406} 9090 5432 4222; do
	grep -q "/$port$" <<<"$targets" || fail "no pod in $namespace has port $port"
done
exposed=$(reachable)
[ -z "$exposed" ] || fail "an unrelated pod reaches these ports. Does the network plugin enforce NetworkPolicy?
$exposed"

# A policy isolates the pods that it selects, so these select only pods that are isolated already.
for i in "${!selectors[@]}"; do
	k create -f - >/dev/null <<POLICY
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: stranger-$i, labels: {app.kubernetes.io/name: stranger}}
spec:
  podSelector: {matchLabels: {${selectors[i]/=/: }}}
  ingress: [{from: [{podSelector: {matchLabels: {app.kubernetes.io/name: stranger}}}]}]
POLICY
done
deadline=$((SECONDS + 120))
until closed=$(comm -23 <(echo "$targets") <(reachable)) && [ -z "$closed" ]; do
	[ $SECONDS -lt $deadline ] || fail "the check proves nothing, because these ports are closed without a policy too:
$closed"
	sleep 2
done
echo "an unrelated pod reaches none of $(wc -l <<<"$targets") internal ports, and all of them once a policy admits it"
