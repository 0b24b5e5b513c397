# shellcheck shell=bash
# shellcheck disable=SC2016 # the agent expands its prompts
# Runs an agent through the ordinary events of a cluster. e2e.sh runs this file.
release=("${chart[@]}" -f charts/apiary/ci/evaluation-values.yaml)
t() { kubectl -n "$turns" "$@"; }
logged() { { harness_log && harness_log --previous; } 2>/dev/null | grep -E -m 1 -- "$1" || [ "${PIPESTATUS[1]}" = 0 ]; }
restart_harness() { k delete pod -l app.kubernetes.io/component=agent-probe; }
# upgrade [FLAGS...] does not wait, because the harness may refuse to start.
upgrade() { helm upgrade apiary charts/apiary -n "$namespace" --reset-then-reuse-values "${agent[@]}" "$@" >/dev/null; }
has_step() { apiary agent steps "$prompt" 2>/dev/null | grep -- "$1"; }
# sleeping succeeds if a turn runs sleep, and sets $pod.
sleeping() {
	pod=$(t get pods -o go-template='{{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}}{{end}}{{end}}')
	[ -n "$pod" ] && t exec "$pod" -- pgrep -x sleep >/dev/null 2>&1
}
# allow RULE lets the turns' traffic out, as a network plugin with a gap would.
allow() {
	t apply -f - <<-POLICY
		{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: gap},
		  spec: {podSelector: {}, policyTypes: [Egress], egress: [$1]}}
	POLICY
}
no_turns() { [ -z "$(t get pods -o name)" ]; }

step "install the evaluation, with an agent whose image has no registry"
create_namespaces "$namespace"
helm install "${release[@]}" >/dev/null
add_agent
upgrade --set-string 'agents[0].image=apiary/agent:none'
turns=$(k get deployment apiary-agent-probe -o yaml | sed -n 's/^ *- --namespace=//p')
own "$turns"
await logged "cannot pull the agent's image: ErrImageNeverPull"

step "prompt it before and after its harness is replaced"
upgrade
count='echo >>turns; curl -ksm 3 "https://$KUBERNETES_SERVICE_HOST" && s=exposed; echo "turn $(wc -l <turns), ${s:-confined}"'
ask "$count"
await answered "turn 1, confined"
restart_harness
client reply "$prompt" "@Probe $count"
await answered "turn 2, confined"

step "delete a turn's pod"
ask 'case $BACKGROUND in *"earlier attempt"*) echo attempt $((1 + 1)) ;; *) sleep 600 ;; esac'
await sleeping
t delete pod "$pod"
await answered "attempt 2"
has_step "stopped from outside"

step "evict each pod of a turn"
ask 'sleep 600'
for _ in 1 2 3; do
	await sleeping
	evict "$turns" "$pod"
done
await answered "gave up after 3 attempts"

step "exceed the memory"
ask 'tail /dev/zero'
await answered "ran out of memory; its limit is 512 MiB, .* --memory"

step "fill the quota"
await no_turns
t create quota full --hard pods=0
ask 'echo product $((6 * 7))'
await has_step "Waiting for room in the quota"
logged "container is waiting.*exceeded quota: full"
t delete quota full
await answered "product 42"

step "leave no node for a turn"
await no_turns
mutate /spec/nodeSelector "{'apiary/e2e': 'none'}"
ask 'echo product $((6 * 7))'
await has_step "Waiting for a node"
unmutate
t delete pods --all
await answered "product 42"

step "lose the image"
mutate /spec/containers/0/image "'$(image missing)'"
ask true
await answered "cannot pull the agent's image; the agent's owner can find"
logged "turn failed.*ImagePullBackOff.*$(image missing)"
if answered "$REGISTRY"; then fail "the thread has the kubelet's text"; fi
unmutate

step "let turns reach their node: the harness refuses, until the risk is accepted"
nodes=$(kubectl get nodes -o go-template='{{range .items}}{{range .status.addresses}}
	{{- if eq .type "InternalIP"}}{ipBlock: {cidr: {{.address}}/32}}, {{end}}{{end}}{{end}}')
allow "{ports: [{port: 10250}], to: [$nodes]}"
restart_harness
await logged "its own node at .*turns.allowNodeAccess"
if logged "enforces NetworkPolicy"; then fail "the harness blames the network plugin"; fi
upgrade --set 'agents[0].turns.allowNodeAccess=true'
ask 'curl -ksm 5 -o /dev/null -w "kubelet %{http_code}" "https://$APIARY_NODE_IP:10250/pods"'
await answered "kubelet 401"
browser node-access "$(selftest | find_link)"

step "let turns reach the Kubernetes API, which cannot be accepted"
allow "{}"
restart_harness
await logged "connect to the Kubernetes API at .*enforces NetworkPolicy"

step "uninstall, and keep the threads' files"
helm uninstall apiary -n "$namespace" >/dev/null
[ -z "$(k get pvc apiary-agent-probe -o 'jsonpath={.metadata.deletionTimestamp}' || echo gone)" ] ||
	fail "the agent's volume was deleted"
