#!/usr/bin/env bash
# Prints the Go packages that have tests which `make test` does not run in full: those that depend on
# -short or on the integration tag, and those outside its patterns.
#
# usage: slow-packages.sh 'PATTERNS OF MAKE TEST' 'PATTERNS TO LEAVE OUT'
set -euo pipefail
cd "$(dirname "$0")/../.."

directories() { # patterns
	# shellcheck disable=SC2086
	go list -tags integration -f '{{.Dir}}' $1 | sort -u
}
# Property tests and the S3 fixture read -short themselves.
shortened='testing\.Short\(|go:build integration|pgregory\.net/rapid|testkit/s3test'

quick=$(directories "$1")
comm -23 <(directories work) <(directories "$2") | while read -r dir; do
	compgen -G "$dir/*_test.go" >/dev/null || continue
	if ! grep -qxF "$dir" <<<"$quick" || grep -qE "$shortened" "$dir"/*.go; then
		echo ".${dir#"$PWD"}"
	fi
done
