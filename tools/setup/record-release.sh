#!/usr/bin/env bash
# Records the data with which tests check that every later version opens a release's database and archive. The
# release's own program writes all of it. See pkg/testkit/released for the files, and
# services/apiary/cmd/apiary/released_test.go for what is read back.
#
# usage: record-release.sh VERSION COMMIT
#
# It needs git, tar and xz, and Postgres 15 first on the PATH. Guard a command with "since" unless every release has
# it, so that the script can record all of them again.
set -euo pipefail
cd "$(dirname "$0")/../.."
fail() { echo "record-release: $*" >&2 && exit 1; }

[ $# = 2 ] || fail "usage: record-release.sh VERSION COMMIT"
version=$1
commit=$(git rev-parse --short=8 "$2^{commit}")
testdata=$PWD/pkg/testkit/released/testdata
program=$PWD/.cache/releases/$commit/apiary
# A dump loads into later major versions, but not always into earlier ones.
for name in postgres pg_dump; do
	[[ $("$name" --version) == *' 15.'* ]] || fail "put the bin directory of PostgreSQL 15 first on the PATH"
done

work=$(mktemp -d)
chmod 711 "$work" # under root, Postgres runs as another user
server=
trap '[ -z "$server" ] || { kill -INT "$server" && wait "$server"; } || true; rm -rf "$work"' EXIT

if [ ! -e "$program" ]; then
	mkdir "$work/source"
	git archive "$commit" | tar -x -C "$work/source"
	go -C "$work/source" build -o "$program" ./services/apiary/cmd/apiary
fi

# The user's own relay, keys and Git settings must not take part.
unset DATABASE_URL "${!APIARY_@}" "${!XDG_@}" "${!PG@}"
export HOME=$work APIARY_DATA=$work/data PATH=${program%/*}:$PATH PGHOST=$work/data/postgres/run PGUSER=postgres
mkdir -p "$work"/out/{people,values,data}
cd "$work/out"

# await repeats a command until it succeeds.
await() {
	for _ in {1..600}; do
		"$@" && return
		kill -0 "$server" || break
		sleep 0.1
	done
	cat "$work/log" >&2
	fail "gave up on: $*"
}
# as PERSON COMMAND... runs an apiary command with that person's key.
as() { APIARY_KEY=$PWD/people/$1.key apiary "${@:2}"; }
key() { as "$1" client whoami | grep -oE '\b[0-9a-f]{64}\b'; }
# shows TEXT COMMAND... succeeds if the command prints the text.
shows() { [[ $("${@:2}") == *"$1"* ]]; }
# since VERSION succeeds if the release is that version or a later one.
since() { printf '%s\n' "$1" "$version" | sort --version-sort --check=quiet; }

start_relay() {
	apiary serve --listen 127.0.0.1:0 --admin.listen 127.0.0.1:0 >"$work/log" 2>&1 &
	server=$!
	await grep -q '^ready' "$work/log"
	APIARY_RELAY=$(awk '$1 == "ready" { print $2 }' "$work/log")
	export APIARY_RELAY
}

add_people() {
	for name in olga ann bob mal fay; do
		! since 0.12.0 || as $name client keygen # earlier releases create a key on first use
	done
	apiary community member-add localhost "$(key olga)" --role owner
	apiary community set localhost access=closed
	for name in ann bob mal; do
		apiary community member-add localhost "$(key $name)"
	done
	for name in olga ann bob mal; do
		as $name client profile set --name $name
	done
	as olga group create design
	as olga group add design "$(key bob)"
	as olga client invite >values/invite
	as fay client join "$(<values/invite)"
	as fay client leave
}

write_open_channel() {
	as olga client channel create general --id general
	for name in ann bob; do
		as $name client channel join general
	done
	as ann client send general "hello, hive" >values/hello
	as bob client reply "$(<values/hello)" "hello, ann"
	as bob client react "$(<values/hello)" 🐝
	as bob client edit "$(as bob client send general "lunch at one")" "lunch at noon, 中午见"
	as bob client delete "$(as bob client send general "sent by mistake")"
	echo "soup and bread" >"$work/menu.txt"
	as bob client send general "the menu" --attach "$work/menu.txt"
}

# The community's owner is not in the channel.
write_private_channel() {
	as ann client channel create plans --id plans --private
	as ann client channel add plans mal
	as mal client send plans "the merger is in May" >values/merger
	as ann client reply "$(<values/merger)" "tell nobody"
	# Other Nostr apps comment without naming the channel.
	as ann client publish "a comment on the merger" --kind 1111 --tag "E=$(<values/merger)" --tag "e=$(<values/merger)" \
		--tag K=9 --tag k=9
	as ann client report "$(<values/merger)" "this is too early" >values/report
	echo "one million" >"$work/budget.txt"
	as ann client send plans "the budget" --attach "$work/budget.txt"
}

delete_channel() {
	as ann client channel create attic --id attic
	as ann client send attic "in the trash"
	as ann client channel delete attic
}

write_conversation() {
	as ann client dm open bob >values/conversation
	as ann client dm send bob "a surprise for olga"
	as bob client dm send ann "I will bring a cake"
}

# Only the code of "club" may still work.
create_channel_invites() {
	as ann client channel create club --id club --private
	as ann client channel create board --id board
	for channel in club board plans; do
		as ann client publish "" --kind 9009 --channel $channel --tag "code=the-code-of-$channel"
	done
	as ann client publish "" --kind 9002 --channel board --tag visibility=private
	as ann client channel add plans bob
	as ann client channel remove plans bob
}

push_repository() {
	as ann git create site --channel plans >values/repository
	as ann git setup
	git init --quiet --initial-branch=main "$work/site"
	for text in Draft Website; do
		echo "# $text" >"$work/site/README.md"
		git -C "$work/site" add .
		git -C "$work/site" -c user.name=ann -c user.email=ann@example.com commit --quiet -m "Write the $text"
		git -C "$work/site" push --quiet "$(<values/repository)" main
	done
}

run_workflow() {
	as ann workflow apply - --channel general >values/workflow <<-'EOF'
		name: Triage
		trigger: {on: message_posted, filter: "str_contains(trigger_text, 'P1')"}
		steps:
		- {id: notify, action: send_message, text: "Triage: {{trigger.text}}"}
	EOF
	as bob client send general "P1 before the upgrade"
	await shows completed as ann workflow runs "$(<values/workflow)"
}

create_credentials() {
	as ann client token create reader --scope messages:read --channel plans >values/token
	as ann client token create revoked --scope messages:read >values/revoked-token
	as ann client token revoke "$(as ann client token list | awk '/revoked/ { print $1 }')"
	as ann agent add scout --channel general >values/agent-token
	as olga webhook create Alerts --channel general >values/webhook
}

post_as_bot() {
	as olga bot create Deploy
	as olga bot add Deploy --channel general
	as olga bot token create Deploy ci >values/bot-token
	APIARY_TOKEN=$(<values/bot-token) apiary client send general "the build is green"
}

drop_commit() {
	git -C "$work/site" -c user.name=ann -c user.email=ann@example.com commit --quiet --allow-empty -m "Try an idea"
	git -C "$work/site" rev-parse HEAD >values/dropped-commit
	git -C "$work/site" push --quiet "$(<values/repository)" HEAD:refs/heads/idea
	git -C "$work/site" push --quiet "$(<values/repository)" :refs/heads/idea
}

# After a restore, only the journal in the object store knows of this revocation.
revoke_after_backup() {
	local entries
	entries=$(journal_size)
	as ann client token revoke "$(as ann client token list | awk '/late/ { print $1 }')"
	await journal_exceeds "$entries"
}
journal_size() { find "$APIARY_DATA/media/journal" -type f | wc -l; }
journal_exceeds() { (($(journal_size) > $1)); }

# dump prints a database without the commands of psql, and without a setting that a build of Postgres may lack.
dump() { pg_dump --no-owner --inserts "$1" | grep -vE '^\\(un)?restrict | SET COMPRESSION lz4;$'; }

save_data() {
	await shows user.banned as olga audit list
	as olga audit checkpoint >checkpoint.json
	apiary export localhost events.jsonl
	apiary backup archive.age --recipient "$(grep -o 'age1.*' "$testdata/archive.identity")"
	if since 0.11.0; then revoke_after_backup; fi
	dump apiary >used.sql
	cp -R "$APIARY_DATA"/{*.key,media} data
	rm -rf data/media/git-cache
	createdb new
	apiary migrate up --postgres.url "postgres:///new?host=$PGHOST&user=$PGUSER"
	dump new >new.sql
	date +%s >values/time
}

{
	start_relay
	add_people
	write_open_channel
	write_private_channel
	delete_channel
	write_conversation
	create_channel_invites
	push_repository
	run_workflow
	create_credentials
	if since 0.11.0; then
		post_as_bot
		drop_commit
		as ann client token create late --scope messages:read >values/late-token
	fi
	as olga client ban mal
	save_data
} >/dev/null

tar -cJf "$work/fixture" -- *
rm -f "$testdata/$version"-*.tar.xz
cp "$work/fixture" "$testdata/$version-$commit.tar.xz"
echo "wrote $testdata/$version-$commit.tar.xz"
