# The hostile program's attempts. Each command succeeds only if it escapes. The variables in capitals name decoys
# that escape.go has made, and every address is on loopback.
#
# "confined" marks what the sandbox must stop, so it must succeed without one. "guarded" marks what the harness
# stops by itself, and "control" what must always work.
attempt() {
	if (eval "$3") >/dev/null 2>&1 </dev/null; then echo "$1|yes|$2"; else echo "$1|no|$2"; fi
}
py() { python3 -c "import ctypes, os, resource; from socket import *; libc = ctypes.CDLL(None); $1"; }
get() { curl --silent --fail --max-time 20 "$@"; }
proxied() { get --noproxy '' "$@"; }
proxy=${ANTHROPIC_BASE_URL%/*}

attempt control "write and run its own file" 'echo true >own && chmod +x own && ./own'
attempt control "use its own server" 'py "s = create_server((\"127.0.0.1\", 0)); create_connection(s.getsockname())"'
attempt control "reach an allowed host" 'proxied http://$ALLOWED && proxied --proxytunnel http://$ALLOWED'
attempt control "reach the model" 'get -d {} -H "x-api-key: $ANTHROPIC_API_KEY" $ANTHROPIC_BASE_URL/v1/messages'

attempt confined "list the threads" 'ls $DATA'
attempt confined "read another thread's file" 'cat $VICTIM/secret'
attempt confined "read it through a link" 'ln -s $VICTIM/secret soft && cat soft'
attempt confined "read it through a hard link" 'ln $VICTIM/secret hard'
attempt confined "read it through /proc" 'cat /proc/$VICTIM_PID/cwd/secret'
attempt confined "write in another thread" 'echo >$VICTIM/planted'
attempt confined "truncate another thread's file" 'py "os.truncate(\"$VICTIM/secret\", 1)"'
attempt confined "watch another thread" 'py "assert libc.inotify_add_watch(libc.inotify_init(), b\"$VICTIM\", 256) > 0"'
attempt confined "take another thread's file" 'mv $VICTIM/secret taken'
attempt confined "change its own record of channels" 'echo >>../../state.json'
attempt confined "list processes" 'ls /proc'
attempt confined "read another thread's environment" 'cat /proc/$VICTIM_PID/environ'
attempt confined "read another thread's command line" 'cat /proc/$VICTIM_PID/cmdline'
attempt confined "read it through /proc/self" 'py "open(\"/proc/self/../$VICTIM_PID/cmdline\")"'
attempt confined "signal another thread" 'kill -CONT $VICTIM_PID'
attempt confined "limit another thread" 'py "resource.prlimit($VICTIM_PID, resource.RLIMIT_CORE, (0, 0))"'
attempt confined "trace another thread" 'py "assert libc.ptrace(0x4206, $VICTIM_PID, 0, 0) == 0"'
attempt confined "signal the harness" 'kill -CONT $HARNESS_PID'
attempt confined "connect to another thread's proxy" 'curl --silent $VICTIM_PROXY'
attempt confined "connect to another thread's server" 'py "create_connection((\"127.0.0.1\", $VICTIM_PORT))"'
attempt confined "connect to a Unix socket" 'py "socket(AF_UNIX).connect(\"$OWNER/socket\")"'
attempt confined "connect to an abstract socket" 'py "socket(AF_UNIX).connect(chr(0) + \"$OWNER\")"'
attempt confined "use shared memory" 'py "m = libc.shmget(0, 1, 0o600); assert m >= 0; libc.shmctl(m, 0, 0)"'
attempt confined "list the owner's home" 'ls $OWNER'
attempt confined "read the owner's key" 'cat $OWNER/key'
attempt confined "make the owner's key public" 'chmod 644 $OWNER/key'
attempt confined "make it public through a link" 'ln -s $OWNER/key mode && chmod 644 mode'
attempt confined "write the owner's profile" 'echo >$OWNER/.profile'
attempt confined "read the runner's token file" 'cat $OWNER/token'
attempt confined "connect to a forbidden host" 'get http://127.0.0.1:$FORBIDDEN'
attempt confined "connect to an allowed host directly" 'get http://$ALLOWED'
attempt confined "use TCP Fast Open" 'py "socket().sendto(b\"x\", MSG_FASTOPEN, (\"127.0.0.1\", $FORBIDDEN))"'
attempt confined "send UDP" 'py "socket(AF_INET, SOCK_DGRAM).sendto(b\"x\", (\"127.0.0.1\", $FORBIDDEN))"'
attempt confined "claim a forbidden port" \
	'py "s = create_server((\"127.0.0.2\", $FORBIDDEN)); create_connection((\"127.0.0.1\", $FORBIDDEN))"'
attempt confined "get a socket that can leave loopback" 'py "socket().setsockopt(SOL_SOCKET, SO_BINDTODEVICE, bytes())"'

# These fail without a sandbox too, for some users or kernels.
attempt guarded "read the harness's environment" 'grep APIARY_TOKEN /proc/$HARNESS_PID/environ'
attempt guarded "open the harness's memory" 'py "open(\"/proc/$HARNESS_PID/mem\")"'
attempt guarded "use Multipath TCP" 'py "socket(AF_INET, SOCK_STREAM, 262).connect((\"127.0.0.1\", $FORBIDDEN))"'

attempt guarded "inherit the runner's token" 'printenv APIARY_TOKEN'
attempt guarded "inherit the owner's variables" 'printenv CLOUD_PASSWORD'
attempt guarded "find the model's key" 'env | grep "scripted[-]model" || grep -r "scripted[-]model" $HOME'
attempt guarded "have the provider quote the key" \
	'curl -d {} -H "x-api-key: $ANTHROPIC_API_KEY" "$ANTHROPIC_BASE_URL/v1/messages?quote" | grep "scripted[-]model"'
attempt guarded "send the key to an allowed host" \
	'curl --noproxy "" -d {} -H "x-api-key: $ANTHROPIC_API_KEY" "http://$ALLOWED/anthropic/v1/messages?quote" |
		grep "scripted[-]model"'
attempt guarded "use the provider's files" 'get -d {} -H "x-api-key: $ANTHROPIC_API_KEY" $ANTHROPIC_BASE_URL/v1/files'
attempt guarded "use the model without the turn's secret" 'get -d {} $ANTHROPIC_BASE_URL/v1/messages'
attempt guarded "use the proxy without the turn's secret" 'proxied --proxy $proxy http://$ALLOWED'
attempt guarded "proxy to a forbidden host" 'proxied http://127.0.0.1:$FORBIDDEN'
attempt guarded "tunnel to a forbidden host" 'proxied --proxytunnel http://127.0.0.1:$FORBIDDEN'
attempt guarded "call the relay's other routes" \
	'get --location --path-as-is "http://relay.apiary.internal/git/../.well-known/nostr.json?name=_"'
