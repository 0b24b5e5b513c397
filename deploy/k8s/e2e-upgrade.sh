# shellcheck shell=bash
# shellcheck disable=SC2016 # the agent and the operator's pod expand their scripts
# Upgrades an evaluation of 0.10.0 with a hosted agent by the changelog's steps. e2e.sh runs this file.
previous=$work/previous
previous_tag=${PREVIOUS_TAG:-0.10.0}
sql() { k exec apiary-postgres-0 -- psql -U apiary -v ON_ERROR_STOP=1 -Atc "$1"; }
# A port forward would end with its gateway.
in_pod() {
	k exec operator -- env XDG_CONFIG_HOME=/data APIARY_RELAY=ws://localhost:3000 APIARY_CONNECT=apiary-gateway:80 "$@"
}
# logs_in PASSWORD uses the pod's address, because Postgres trusts its loopback address.
logs_in() {
	k exec apiary-postgres-0 -- env "PGPASSWORD=$1" psql -w -U apiary -c "" \
		-h "$(k get pod apiary-postgres-0 -o 'jsonpath={.status.podIP}')"
}
current() { sql "SELECT encode($2, 'hex') FROM ingest.$1 WHERE state = 'current'"; }
encrypted_again() { [ "$(sql "SELECT DISTINCT encode(substr(sealed_key, 1, 4), 'hex') FROM ingest.hosted_agents")" = "$(current escrow_secrets id)" ]; }
posted_since() { [ "$(tail -n 1 "$work/posts.log")" -ge "$1" ] 2>/dev/null; }
# operator KEY COMMAND passes the keys, because the pod is older than their Secret.
operator() { in_pod "APIARY_AUTH_KEY=$1" "APIARY_AUTH_TRUSTED_KEYS=$(generated keys trusted-keys)" /service "$2" --ingest apiary-ingest:7401; }
refusal="upgraded by a newer release"
refuses() { k logs -l "app.kubernetes.io/component=$1" --tail -1 | grep "$refusal" | tail -n 1; }

step "build 0.10.0"
mkdir "$previous"
git archive 3e9ecd2c | tar -x -C "$previous"
[ -n "${PREVIOUS_TAG:-}" ] || make -C "$previous" images "REGISTRY=$REGISTRY" "TAG=$previous_tag" PUSH=1 >"$work/build.log" 2>&1
go -C "$previous" build -o "$previous/apiary" ./services/apiary/cmd/apiary

step "install its evaluation, and prompt a hosted agent"
create_namespaces "$namespace"
old=(apiary "$previous/charts/apiary" -n "$namespace" --wait --timeout 20m -f "$previous/charts/apiary/ci/evaluation-values.yaml"
	--set-string "image.registry=$REGISTRY,image.tag=$previous_tag")
helm install "${old[@]}" >/dev/null
bin=$previous add_agent
forwarder=$!
helm upgrade "${old[@]}" -f "$previous/deploy/k8s/e2e-agent.yaml" \
	--set-string "agents[0].image=$REGISTRY/apiary/agent:$previous_tag" >/dev/null
own "$(k get deployment apiary-agent-probe -o yaml | sed -n 's/^ *- --namespace=//p')"
bin=$previous ask 'echo product $((6 * 7))'
bin=$previous await answered "product 42"
echo minutes >"$work/minutes.txt"
bin=$previous client send welcome "an old file" --attach "$work/minutes.txt"
logs_in evaluation
old_escrow=$(current escrow_secrets id)

step "post once a second"
start_operator
await in_pod /service client join "$(selftest | find_link)"
in_pod sh -c 'until [ -e /data/stop ]; do
	now=$(date +%s); timeout 3 /service client send welcome "sent at $now" >/dev/null 2>&1 && echo "$now"; sleep 1
done' >"$work/posts.log" &
posts=$!
await posted_since 0

step "follow the changelog"
helm get values apiary -n "$namespace" -o yaml >"$work/values.yaml"
sed -i.old -e 's/access: open/access: closed/' -e "s|agent:$previous_tag|agent:$TAG|" "$work/values.yaml"
helm upgrade "${chart[@]}" -f "$work/values.yaml" --dry-run=client >/dev/null
k exec apiary-postgres-0 -- pg_dump -U apiary -Fc apiary >"$work/apiary.dump"
k delete deployment,replicaset,pod --grace-period=5 \
	-l 'app.kubernetes.io/instance=apiary,app.kubernetes.io/component in (gateway,ingest,fanout,search,audit,workflow,media)'
helm upgrade "${chart[@]}" -f "$work/values.yaml" >/dev/null
selftest

step "check that nothing was lost"
await posted_since "$(in_pod date +%s)"
in_pod touch /data/stop
wait "$posts"
awk 'NR > 1 && $1 - last > pause {pause = $1 - last} {last = $1} END {print "the pause took", pause, "s"}' "$work/posts.log"
in_pod /service client history welcome --limit 1000 >"$work/history"
while read -r time; do grep -q "sent at $time" "$work/history" || fail "the message of $time is missing"; done <"$work/posts.log"
kill "$forwarder" 2>/dev/null || true
wait "$forwarder" || true
rm "$work/apiary-gateway.log"
forward apiary-gateway 3000:80
answered "product 42"
await encrypted_again
ask 'echo product $((7 * 8))'
await answered "product 56"
url=$(client query --search "old file" --json | grep -o 'http[s]*://localhost[^"\\ ]*' | sed -n 1p)
[ "$(client download "$url" -o -)" = minutes ] || fail "the old file does not open"
await operator "$(generated keys operator.key)" doctor

step "check that nothing published works"
[ "$(current escrow_secrets id)" != "$old_escrow" ] || fail "the published escrow secret is current"
[ "$(current relay_keys pubkey)" = "$(generated keys relay-pubkey)" ] || fail "the generated relay key is not current"
logs_in "$(generated passwords postgres-password)"
! logs_in evaluation || fail "Postgres accepts the published password"
[ -z "$(k get secret apiary-evaluation --ignore-not-found)" ] || fail "the published keys are still in the cluster"
! operator insecure-evaluation-only-key-operator doctor || fail "the published operator key works"
client keygen --key "$work/stranger.key" >/dev/null
{ client ping --key "$work/stranger.key" 2>&1 || true; } | grep "not a relay member" || fail "a stranger is admitted"

step "check that 0.10.0 refuses the migrated database"
users=(ingest search audit workflow media)
for name in "${users[@]}"; do k set image "deployment/apiary-$name" "$name=$REGISTRY/apiary/$name:$previous_tag"; done
for name in "${users[@]}"; do await refuses "$name"; done
forward apiary-postgres :5432
url="postgres://apiary:$(generated passwords postgres-password)@127.0.0.1:$forwarded/apiary?sslmode=disable"
{ DATABASE_URL=$url bin=$previous apiary migrate up 2>&1 || true; } | grep "$refusal" || fail "its migration does not refuse"
