#!/usr/bin/env bash
# Follows the README: runs make up, sends a message from another process, and reads it back. It also checks that the
# relay serves the web app and runs on the downloaded Postgres, so run it with new-user.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
log=$work/log
touch "$log"
fail() {
	echo "quickstart: $1" >&2
	cat "$log" >&2
	exit 1
}

set -m # gives make a process group, which can then be interrupted as with Ctrl-C
make up DATA="$work/data" PORT=0 ARGS='--admin.listen 127.0.0.1:0' >"$log" 2>&1 </dev/null &
server=$!
trap 'kill -INT -- "-$server" 2>/dev/null && wait "$server" || true; rm -rf "$work"' EXIT
until grep -q '^ready' "$log"; do
	kill -0 "$server" 2>/dev/null || fail "make up has exited"
	sleep 0.2
done

APIARY_RELAY=$(awk '$1 == "ready" { sub(/^ws/, "http", $2); print $2 }' "$log")
export APIARY_RELAY
curl -fsSL -H 'Accept: text/html' "$APIARY_RELAY" | grep '<script' >/dev/null || fail "the relay serves no web app"
grep -rqF --include postmaster.opts "$HOME/.cache/apiary/" "$work/data" ||
	fail "the relay does not use the downloaded Postgres"

bin/apiary client channel create general # in the README, naming the workspace in the browser does this
bin/apiary client send general "hello, hive"
bin/apiary client history general | grep -F "hello, hive" || fail "the message was not read back"
