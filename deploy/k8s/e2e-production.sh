# shellcheck shell=bash
# Installs the production example, checks it, autoscales and upgrades it under load, and then recovers from
# its loss. e2e.sh runs this file.
example=charts/apiary/examples
controller=$(kubectl get gatewayclass "${GATEWAY_CLASS:-envoy}" -o 'jsonpath={.spec.controllerName}')
[[ $controller == gateway.envoyproxy.io/* ]] && envoy=true || envoy=false
# No public authority issues a certificate for team.example.
infrastructure=(infrastructure "$example/infrastructure" -n "$namespace"
	--set "gatewayClassName=${GATEWAY_CLASS:-envoy},envoyGateway=$envoy,issuer=apiary-ca,storage=2Gi"
	--set resources.requests.cpu=150m,resources.requests.memory=256Mi)
read -ra nats_chart <<<"${NATS_CHART:-nats --repo https://nats-io.github.io/k8s/helm/charts --version 2.14.2}"

client() { k exec clients -- /service client "$@" --relay wss://team.example; }
operator() { k exec clients -- /service "$@" --ingest apiary-ingest:7401; }
# replicas SERVICE N succeeds if the service has exactly N pods and all are ready.
replicas() {
	[ "$(pods "$1" -o name | wc -l)" -eq "$2" ] &&
		[ "$(k get deployment "apiary-$1" -o 'jsonpath={.status.readyReplicas}')" = "$2" ]
}
# balanced succeeds if four gateways hold the 300 sockets, and none has over 35% of the connections.
balanced() {
	operator status >"$work/status.log" &&
		awk '$1 == "SERVICE" {for (i = 1; i <= NF; i++) if ($i == "CONNS") c = i}
			$1 == "gateway" {n++; sum += $c; if ($c > max) max = $c}
			END {exit !(n == 4 && sum >= 300 && max <= 0.35 * sum)}' "$work/status.log"
}
# Dex sends no auth_time.
doctor() { operator doctor --strict --ignore=auth-time --relay wss://team.example >"$work/doctor.log" 2>&1; }
no_volumes() { [ -z "$(k get pvc -o name)" ]; }
ended() { k get job "$1" -o 'jsonpath={.status.conditions[*].type}' | grep -qwE 'Complete|Failed'; }
# finish JOB waits for a Job and prints its log.
finish() {
	await ended "$1"
	k logs "job/$1"
	[ "$(k get job "$1" -o 'jsonpath={.status.succeeded}')" = 1 ] || fail "the Job $1 failed"
}
# events FILE writes the sorted events. It omits the state at the end of an export, which each export signs again.
events() {
	local count
	count=$(operator export chat.example /tmp/events.jsonl | awk '$1 == "exported" {print $2}') &&
		k exec clients -- head -n "$count" /tmp/events.jsonl | sort >"$1"
}

create_namespaces "$namespace"
apiary auth keygen "$work/keys" --relay >/dev/null
k create secret generic apiary-keys --from-file="$work/keys" --from-literal client-secret=end-to-end-secret
start_dex

step "install the production example"
release=("${chart[@]}" -f "$example/apiary-values.yaml" -f deploy/k8s/e2e-values.yaml "$@")
k apply -f deploy/k8s/e2e-s3.yaml
# These are the remaining commands of the example's README.
"$example/logins.sh" | k create -f -
helm install "${infrastructure[@]}" >/dev/null
helm install nats "${nats_chart[@]}" -n "$namespace" -f "$example/nats.yaml" --set container.resources.requests.cpu=50m >/dev/null
helm install "${release[@]}" >/dev/null
selftest
# A standby that joins after the migration would wait up to five minutes for a spread checkpoint.
k exec service/apiary-db-rw -c postgres -- psql -qc CHECKPOINT
k wait --for=condition=Ready --timeout=10m clusters.postgresql.cnpg.io/apiary-db
check_policies

# The clients run in the cluster, because a port forward would end when its gateway is replaced.
step "run doctor --strict, and sign in through the Gateway"
k wait --for=condition=Programmed --timeout=5m gateway/apiary
if $envoy; then
	# Envoy Gateway only logs that it cannot use an EnvoyProxy, and then runs one pod with its defaults.
	proxies=$(kubectl get deployment -A -l "gateway.envoyproxy.io/owning-gateway-namespace=$namespace" \
		-o 'jsonpath={.items[*].spec.replicas}')
	[ "$proxies" = 3 ] || fail "Envoy Gateway ignores the example's EnvoyProxy; see the controller's log"
fi
address=$(k get gateway apiary -o 'jsonpath={.status.addresses[0].value}')
sed "s|IMAGE|$(image apiary)|; s|GATEWAY_ADDRESS|$address|" deploy/k8s/e2e-clients.yaml | k apply -f -
k wait --for=condition=Ready --timeout=5m pod/clients
await doctor
cat "$work/doctor.log"
# Doctor has reached the provider. The command line has no browser, so it uses the operator's way in.
link=$(operator community invite-owner team.example --link https://team.example | grep -o 'https://[^ ]*')
client join "$link"
client channel create welcome
client send welcome "hello, hive"

step "prompt an agent that reaches the relay through the Gateway"
token=$(k exec clients -- /service agent add Probe --channel welcome --relay wss://team.example)
k create secret generic probe --from-literal "APIARY_TOKEN=$token"
helm template "${release[@]}" --kube-version 1.30.0 --show-only templates/agents.yaml "${agent[@]}" \
	--set "agents[0].relay=https://team.example,agents[0].flags[0]=--connect=$address:443" \
	--set-json 'agents[0].extraEnv=[{"name": "SSL_CERT_FILE", "value": "/ca/ca.crt"}]' \
	--set-json 'agents[0].extraVolumeMounts=[{"name": "ca", "mountPath": "/ca"}]' \
	--set-json 'agents[0].extraVolumes=[{"name": "ca",
		"secret": {"secretName": "apiary-ca", "items": [{"key": "ca.crt", "path": "ca.crt"}]}}]' >"$work/agent.yaml"
kubectl apply -f "$work/agent.yaml" # it has two namespaces
ask 'echo product $((6 * 7))'
await answered 'product 42'
kubectl delete -f "$work/agent.yaml"

step "connect 300 sockets and wait for the autoscaler to add fanout pods"
await replicas fanout 1
start_load clients chat.example 300
if [ -n "$(k get hpa apiary-fanout -o 'jsonpath={.spec.metrics[*].resource.name}')" ]; then
	# These clients use so little CPU that no fixed target separates idle from busy on every machine.
	release+=(--set fanout.autoscaling.targetCPU=2)
	helm upgrade "${release[@]}" >/dev/null
fi
await replicas fanout 3
k get hpa
await operator status

step "go from two gateways to four, and wait for the connections to follow"
await replicas gateway 2
gateways=$(pods gateway -o name)
helm upgrade "${release[@]}" --set gateway.autoscaling.minReplicas=4,gateway.autoscaling.maxReplicas=4 >/dev/null
await replicas gateway 4
scaled=$SECONDS
await balanced
echo "balanced after $((SECONDS - scaled)) s"
grep -E '^(SERVICE|gateway)' "$work/status.log"
# shellcheck disable=SC2086 # one argument per pod
k get $gateways >/dev/null || fail "the connections moved because a gateway was replaced"
helm upgrade "${release[@]}" >/dev/null
await replicas gateway 2

step "upgrade all seven services"
services=gateway,ingest,fanout,search,audit,workflow,media
old=$(pods $services -o name)
release+=(--set-string defaults.podAnnotations.upgraded=true)
helm upgrade "${release[@]}" >/dev/null
# shellcheck disable=SC2086 # one argument per pod
k wait --for=delete --timeout=5m $old >/dev/null

# Raising the target instead of stopping the clients keeps the removed pods under full load.
step "raise the target and wait for the autoscaler to remove fanout pods"
metrics=$(k get hpa apiary-fanout -o 'jsonpath={.spec.metrics}' | sed -E 's/"average(Value|Utilization)":"?[0-9]+/&00/g')
k patch hpa apiary-fanout --type merge --patch "{\"spec\":{\"metrics\":$metrics}}"
await replicas fanout 1

step verify
selftest
if pods $services -o 'jsonpath={..restartCount}' | grep -q '[1-9]'; then fail "a container restarted"; fi
finish_load

step "back up"
events "$work/before.jsonl"
k create job backup-now --from cronjob/apiary-backup
finish backup-now | tee "$work/backup.log"
archive=$(grep -o 'all_communities-[^ ]*' "$work/backup.log")

step "delete the release and its database"
k delete job backup-now --cascade=foreground
helm uninstall apiary -n "$namespace" --wait >/dev/null
k delete clusters.postgresql.cnpg.io/apiary-db --wait=false
# An orderly shutdown would wait three minutes for sessions, and this is meant to be a loss.
k delete pod -l cnpg.io/cluster=apiary-db --grace-period=1 --ignore-not-found >/dev/null
await no_volumes

step "restore into a new database and an empty bucket"
helm upgrade "${infrastructure[@]}" >/dev/null
release+=(--set-json 'communities=[]' --set media.s3.bucket=apiary-restored)
helm install "${release[@]}" >/dev/null
# A Helm that was built from source assumes a version of Kubernetes that the chart rejects.
helm template "${release[@]}" --kube-version 1.30.0 --set "restore.archive=$archive" \
	--set 'restore.extraArgs={--allow-incomplete-journal}' --show-only templates/restore.yaml | k create -f -
finish apiary-restore
await events "$work/after.jsonl"
[ -s "$work/before.jsonl" ] && [ -z "$(comm -23 "$work/before.jsonl" "$work/after.jsonl")" ] || fail "events are missing"
k exec clients -- /tmp/chaos watch --url ws://chat.example --connect apiary-gateway:80 --subscribers 30 --mixed --seconds 5
client history welcome | grep "hello, hive" || fail "the owner's message is missing"
await doctor
cat "$work/doctor.log"
