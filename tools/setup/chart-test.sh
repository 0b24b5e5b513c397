#!/usr/bin/env bash
# Tests the Helm chart without a cluster.
#
# usage: chart-test.sh [--update]     --update rewrites the golden files
set -euo pipefail
cd "$(dirname "$0")/../.."
chart=charts/apiary
kube=1.37.0
passed=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() {
	echo "chart-test: $*" >&2
	exit 1
}
# Helm adds empty lines at the end of a document, which are not the chart's.
render() { helm template apiary "$chart" --namespace apiary --kube-version "$kube" "$@" | perl -0pe 's/\n+(?=\n(---\n|\z))//g'; }
# conforms VALUES RENDER checks that RENDER matches the Kubernetes schemas and has no blank lines.
conforms() {
	kubeconform -strict -summary -skip BackendTrafficPolicy,Certificate,Cluster,EnvoyProxy,Gateway,Issuer,HTTPRoute,ServiceMonitor,PrometheusRule,ScaledObject -schema-location 'tools/gen/kubeschema/schemas/{{.ResourceKind}}{{.KindSuffix}}.json' "$2" ||
		fail "$1: rendered resources are invalid for Kubernetes $kube"
	if grep -nE '^[[:space:]]*$' "$2"; then fail "$1: the render has empty lines"; fi
}

for values in "$chart"/ci/*-values.yaml; do
	name=$(basename "$values" -values.yaml)
	golden=$chart/testdata/$name.golden.yaml
	helm lint --strict --quiet --kube-version "$kube" "$chart" -f "$values"
	render -f "$values" >"$work/first.yaml"
	render -f "$values" >"$work/second.yaml"
	cmp "$work/first.yaml" "$work/second.yaml" || fail "$values: rendering is not deterministic"
	if [ "${1:-}" = --update ]; then cp "$work/first.yaml" "$golden"; fi
	diff -u "$golden" "$work/first.yaml" || fail "$values: output differs from $golden; if that is intended, run make chart-golden"
	conforms "$values" "$golden"
	passed=$((passed + 1))
done

conforms "load generator" deploy/k8s/loadgen-job.yaml
conforms "Dex" deploy/k8s/e2e-dex.yaml
conforms "sidecar" deploy/k8s/e2e-sidecar.yaml
if grep -rn 'image: apiary/' deploy/k8s; then fail "an image without a registry would come from Docker Hub"; fi
"$chart/examples/logins.sh" >"$work/logins.yaml"
conforms "logins" "$work/logins.yaml"
conforms "cells" "$chart/examples/cells.yaml"
infrastructure() { helm template infrastructure "$chart/examples/infrastructure" --namespace apiary | sed '/^$/d'; }
infrastructure >"$work/infrastructure.yaml"
infrastructure | cmp - "$work/infrastructure.yaml" || fail "infrastructure: rendering is not deterministic"
conforms "infrastructure" "$work/infrastructure.yaml"

if render -f "$chart/examples/apiary-values.yaml" >/dev/null 2>&1; then fail "the example's placeholders were accepted"; fi
example=$work/example.yaml
sed "s|ISSUER_URL|https://id.example|; s/AGE_RECIPIENT/age1example/" "$chart/examples/apiary-values.yaml" >"$example"

render -f "$example" -f "$chart/examples/cell-a.yaml" >"$work/cell.yaml"
render -f "$example" | cmp - <(render -f "$example") || fail "the example: rendering is not deterministic"
conforms "cell" "$work/cell.yaml"
render -f "$chart/examples/apiary-values.yaml" -f deploy/k8s/e2e-values.yaml >"$work/e2e.yaml"
render -f "$chart/ci/evaluation-values.yaml" -f deploy/k8s/e2e-sign-in.yaml >>"$work/e2e.yaml"
render -f "$chart/ci/evaluation-values.yaml" -f deploy/k8s/e2e-sidecar-values.yaml >>"$work/e2e.yaml"
render -f "$chart/ci/evaluation-values.yaml" -f deploy/k8s/e2e-agent.yaml | sed '/^$/d' >>"$work/e2e.yaml"
conforms "k8s-e2e" "$work/e2e.yaml"
render -f "$example" -f "$chart/examples/autoscaling.yaml" >"$work/autoscaling.yaml"
conforms "autoscaling" "$work/autoscaling.yaml"
render -f "$example" -f "$chart/examples/ingress-nginx.yaml" >"$work/ingress.yaml"
conforms "ingress-nginx" "$work/ingress.yaml"

# What a company's policies forbid must not appear in any resource.
render -f "$example" -f "$chart/examples/narrow-egress.yaml" -f "$chart/testdata/policies.yaml" >"$work/policies.yaml"
conforms "policies" "$work/policies.yaml"
if grep -E '(runAsUser|runAsGroup|fsGroup):|^kind: (Namespace|ResourceQuota|Cluster)' "$work/policies.yaml"; then
	fail "policies: the render has a fixed ID, or a resource that a namespace's admin cannot create"
fi
if grep -E '^ +image:' "$work/policies.yaml" | grep -v '@sha256:'; then fail "policies: an image has no digest"; fi
awk '/^  egress:/ {egress = 1; next} /^ ? ?[^ ]/ {egress = 0}
	egress && /^    - / {rules++} egress && /^    [- ] to:/ {named++}
	END {exit !(rules > 0 && rules == named)}' "$work/policies.yaml" || fail "policies: an egress rule has no destination"

# A policy can demand a CPU limit on every container.
limited=()
for part in gateway ingest fanout search workflow audit media migrations backup evaluation.postgres evaluation.nats; do
	limited+=(--set "$part.resources.limits.cpu=1234m")
done
render -f "$chart/ci/evaluation-values.yaml" "${limited[@]}" |
	awk '$1 == "image:" {containers++} /cpu: 1234m/ {limits++} END {exit containers != limits}' ||
	fail "no value sets the resources of some container"

# Examples and edge cases that must render valid resources.
for values in "$chart"/testdata/valid/*.yaml "$example"; do
	render -f "$values" >"$work/valid.yaml" || fail "$values was rejected"
	conforms "$values" "$work/valid.yaml"
	passed=$((passed + 1))
done

render -f "$chart/testdata/base.yaml" >"$work/base.yaml"

# The Job that applies a declaration must reach the new ingest pods, and none that lack a setting or a secret.
revision() { render -f "$chart/testdata/base.yaml" "$@" | awk '$1 == "apiary/revision:" {print $2}' | uniq -d; }
before=$(revision)
[ -n "$before" ] || fail "the Service ingest-current does not select ingest's pods"
grep -q -- '--ingest=apiary-ingest-current:' "$work/base.yaml" || fail "the Job does not use the Service ingest-current"
[ "$(revision --set ingest.replicas=5)" = "$before" ] || fail "scaling ingest would replace its pods"
for change in image.tag=next escrowSecret.existingSecret=next 'ingest.config.ingest\.sign-in-allow={dex}'; do
	[ "$(revision --set "$change")" != "$before" ] || fail "$change: the Job could reach an older ingest pod"
done

for values in "$chart"/testdata/invalid/*.yaml; do
	wants=$(sed -n '1s/^# wants: //p' "$values")
	[ -n "$wants" ] || fail "$values must start with a '# wants: ERROR' comment"
	if render -f "$chart/testdata/base.yaml" -f "$values" >"$work/out" 2>&1; then fail "$values was accepted, want an error"; fi
	grep -qF -- "$wants" "$work/out" || fail "$values: want error \"$wants\", got: $(cat "$work/out")"
	passed=$((passed + 1))
done

command -v promtool >/dev/null || fail "promtool is not on the PATH: install Prometheus"
promtool check rules --lint-fatal "$chart/monitoring/rules.yaml"
promtool test rules "$chart/monitoring/rules_test.yaml"

helm-unittest --strict "$chart"
echo "$passed passed, 0 failed"
