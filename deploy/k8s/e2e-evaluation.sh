# shellcheck shell=bash
# Follows the evaluation in the chart's README, and then adds a company's sign-in. e2e.sh runs this file.

# readme prints the evaluation's commands, without the alternative to a registry.
readme() { sed -n '/^## Evaluate/,/^## /{/Or load them/,/ErrImageNeverPull/d; s/^       //p;}' charts/apiary/README.md; }
# rejected succeeds if doctor fails, and its only errors are the evaluation mode's published keys.
rejected() {
	! k exec operator -- /service doctor --strict --ingest apiary-ingest:7401 >"$work/doctor.log" 2>&1 &&
		[ "$(grep -o '^ERROR [a-z-]*' "$work/doctor.log" | sort -u)" = "ERROR keys" ]
}
# replaced succeeds if all ingest pods have the same settings.
replaced() {
	[ "$(k get pods -l app.kubernetes.io/component=ingest -o 'jsonpath={..labels.apiary/revision}' |
		xargs -n 1 | sort -u | wc -l)" = 1 ]
}

[ -z "$(kubectl get namespace apiary --ignore-not-found)" ] ||
	fail "the README's commands need the namespace apiary, which exists; use another cluster"
namespace=apiary
# shellcheck disable=SC2162 # a backslash continues a command
while read -u 3 command; do
	command=${command//registry.example/$REGISTRY}
	step "$command"
	case $command in
	"helm install"*)
		status=0
		eval "$command" '"${images[@]}"' >"$work/install.log" || status=$?
		own "$namespace"
		[ $status = 0 ] || fail "the installation failed"
		;;
	"kubectl port-forward"*)
		eval "exec $command" >"$work/forward.log" 2>&1 &
		await grep -qs '^Forwarding' "$work/forward.log"
		;;
	*) eval "$command" 2>&1 | tee "$work/output.log" | tail -n 20 ;;
	esac
done 3< <(readme)

step "open the link, and add an agent"
browser owner "$(find_link <"$work/output.log")"

step "check the network policies, and that doctor rejects the evaluation mode"
check_policies
start_operator
await rejected
grep -E '^(ERROR|WARNING|Checked)' "$work/doctor.log"

step "declare a community with a company's sign-in, and sign in as its owner"
# The new agent's key is encrypted with the evaluation's secret.
k create secret generic apiary-keys --from-literal client-secret=end-to-end-secret \
	--from-literal escrow-secret=insecure-evaluation-only-escrow-secret
start_dex
# Without --wait, the declaration is applied while the old ingest pods run, which do not allow this issuer.
helm upgrade apiary charts/apiary -n "$namespace" --reset-then-reuse-values -f deploy/k8s/e2e-sign-in.yaml >/dev/null
await replaced
forward dex :5556
dex=$forwarded
forward apiary-gateway :80
browser sign-in "$forwarded" "$dex"
