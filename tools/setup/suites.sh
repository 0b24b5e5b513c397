#!/usr/bin/env bash
# Runs each named test suite, even if an earlier one fails, and prints a summary.
#
# usage: suites.sh SUITE...     where the Makefile has a rule suite/SUITE
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
trap 'exit 130' INT
. tools/setup/strict.sh "$@"

summary=
status=0
for suite in ${*//,/ }; do
	printf '\n== suite %s\n' "$suite"
	started=$SECONDS
	result=passed
	if ! make "suite/$suite"; then
		result=FAILED
		status=1
	fi
	summary+=$(printf '\n%-15s %s %5d s' "$suite" "$result" "$((SECONDS - started))")
done
printf '\n== summary%s\n' "$summary"
exit "$status"
