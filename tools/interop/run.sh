#!/usr/bin/env bash
# Runs the interop suite against the all-in-one server or a local cluster, started from bin/ with an
# empty data directory and free ports. Missing prerequisites are an error.
#
# usage: run.sh [cluster | all-in-one]
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD

for tool in node npm go; do
	command -v "$tool" >/dev/null || { echo "the interop suite needs $tool: install Node.js 26 or newer with npm, and Go" >&2; exit 1; }
done
node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' || { echo "the interop suite needs Node.js 26 or newer, not $(node --version)" >&2; exit 1; }

data=$(mktemp -d)
chmod 755 "$data" # when started by root, Postgres runs as another user
server=
cleanup() {
	if [ -n "$server" ]; then
		kill -INT "$server" 2>/dev/null && wait "$server" || true
	fi
	rm -rf "$data"
}
trap cleanup EXIT

free_port() {
	node -e 'const s=require("net").createServer().listen(0,"127.0.0.1",()=>{console.log(s.address().port);s.close()})'
}

# start NAME COMMAND... runs COMMAND in the background and waits for its "ready" line.
start() {
	local name=$1
	shift
	"$@" >"$data/$name.log" 2>&1 &
	server=$!
	for _ in $(seq 600); do
		grep -q '^ready' "$data/$name.log" && return
		kill -0 "$server" 2>/dev/null || break
		sleep 0.1
	done
	echo "$name did not become ready:" >&2
	cat "$data/$name.log" >&2
	exit 1
}

stop() {
	kill -INT "$server"
	if ! wait "$server"; then
		echo "$1 did not exit cleanly:" >&2
		cat "$data/$1.log" >&2
		exit 1
	fi
	server=
}

run() { # RELAYS
	APIARY_TEST_RELAYS=$1 npm --prefix "$root/tools/interop" test
	(cd tools/interop && APIARY_TEST_RELAYS=$1 GOWORK=off go test -count=1 ./...)
}

(cd tools/interop && npm ci --silent)
BUZZ_CLIENTS=$(tools/interop/buzz/setup.sh)
export BUZZ_CLIENTS

export APIARY_MEDIA_MIRROR_ALLOW=127.0.0.1 # the mirror test runs its own origin server

if [ "${1:-}" = all-in-one ]; then
	echo "== interop: all-in-one"
	port=$(free_port)
	start all-in-one bin/apiary serve --listen "127.0.0.1:$port" --admin.listen "127.0.0.1:$(free_port)" --data "$data/all-in-one"
	run "ws://localhost:$port"
	stop all-in-one
	exit
fi

echo "== interop: split cluster"
port=$(free_port)
start cluster bin/cluster --bin bin --nats-server .bin/nats-server --port "$port" --data "$data/cluster"
gateways=$(node -e '
	const state = JSON.parse(require("fs").readFileSync(process.argv[1]))
	console.log(state.processes.filter((p) => p.service === "gateway").map((p) => "ws://localhost:" + p.address.split(":").pop()).join(","))
' "$data/cluster/cluster.json")
run "$gateways"
APIARY_TEST_RELAYS=$gateways npm --prefix "$root/tools/interop" test -- buzz/clients.mjs
APIARY_TEST_RELAYS="ws://localhost:$port" npm --prefix "$root/tools/interop" test -- nostr-tools.test.mjs
node tools/interop/chat.mjs "ws://localhost:$port"
stop cluster
