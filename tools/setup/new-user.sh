#!/usr/bin/env bash
# Runs a command in a copy of the working tree as a new user would: without root, and without an installed Postgres.
# The script itself needs Linux and root.
#
# usage: new-user.sh COMMAND...
#
# The user's caches stay in APIARY_TEST_USER_HOME between runs. Set it to a new directory to start with empty ones.
set -euo pipefail
cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || { echo "usage: new-user.sh COMMAND..." >&2 && exit 2; }
[ "$(id -u)" = 0 ] || { echo "new-user.sh needs root, in order to hide Postgres and to become another user" >&2 && exit 1; }

home=${APIARY_TEST_USER_HOME:-/var/cache/apiary-new-user}
path=$(dirname "$(command -v go)"):$(dirname "$(command -v node || echo /usr/bin/node)"):/usr/bin:/bin
install -d -o nobody -g "$(id -g nobody)" "$home"
# Proxy and certificate settings pass through. The settings of CI and of root's caches do not.
as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups env --chdir "$home"
	-u CI -u GOFLAGS -u GOPATH -u GOCACHE -u GOMODCACHE -u MAKEFLAGS -u MAKELEVEL
	-u XDG_CACHE_HOME -u XDG_CONFIG_HOME -u XDG_DATA_HOME
	HOME="$home" USER=nobody PATH="$path")

git ls-files -z -co --exclude-standard | tar -c --null --ignore-failed-read -T - |
	"${as_user[@]}" sh -ec 'rm -rf apiary; git init -q apiary; cd apiary; tar -x; git add -A'

# The private mount namespace hides the installations from this command only.
# shellcheck disable=SC2016
exec unshare --mount sh -ec '
	for dir in /usr/lib/postgresql /usr/pgsql-* /usr/libexec/postgresql* /usr/local/pgsql; do
		[ ! -d "$dir" ] || mount -t tmpfs none "$dir"
	done
	[ ! -e /usr/bin/postgres ] || mount --bind /dev/null /usr/bin/postgres
	exec "$@"' sh "${as_user[@]}" env --chdir apiary "$@"
