#!/bin/sh
# Finds a full installation of Postgres, for the tests that need client programs such as psql.
# `make up` and `make test` do not use this script. It never starts a server.
#
# usage: postgres.sh --check | --chart
#   --check  prints the binary directory, or exits 1 if there is none
#   --chart  prints the binary directory of the Helm chart's major version, and installs it if necessary
set -eu

minimum=15

# major_of DIR prints the major version of the Postgres installation in DIR, if any.
major_of() {
    [ -x "$1/postgres" ] && [ -x "$1/initdb" ] || return 0
    "$1/postgres" --version 2>/dev/null | sed -n 's/^postgres (PostgreSQL) \([0-9][0-9]*\).*/\1/p'
}

# candidates prints the directories to search, in the same order as pkg/platform/postgres/local.
candidates() {
    on_path=$(command -v postgres 2>/dev/null || true)
    [ -z "$on_path" ] || dirname "$on_path"
    ! command -v pg_config >/dev/null 2>&1 || pg_config --bindir 2>/dev/null || true
    # Newest first. An unmatched glob is printed literally and skipped by major_of.
    for dir in /usr/lib/postgresql/*/bin /usr/pgsql-*/bin /usr/libexec/postgresql* \
        /opt/homebrew/opt/postgresql@*/bin /usr/local/opt/postgresql@*/bin; do
        echo "$dir"
    done | sort -rV 2>/dev/null || true
}

# find_postgres prints the first directory with a supported version, or fails.
find_postgres() {
    candidates | while IFS= read -r dir; do
        major=$(major_of "$dir")
        if [ -n "$major" ] && [ "$major" -ge "$minimum" ]; then
            echo "$dir"
            break
        fi
    done | grep .
}

# install_apt PACKAGE installs Postgres.
# Debian's package creates and starts a cluster on port 5432. A temporary drop-in prevents that.
install_apt() {
    dropin=/etc/postgresql-common/createcluster.d/apiary-setup.conf
    mkdir -p "${dropin%/*}"
    echo 'create_main_cluster = false' | tee "$dropin" >/dev/null
    status=0
    env DEBIAN_FRONTEND=noninteractive apt-get update -qq || status=$?
    [ "$status" -ne 0 ] ||
        env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$1" || status=$?
    rm -f "$dropin"
    return "$status"
}

# find_major MAJOR PREFIX prints the first directory with that version, also looking in PREFIX, or fails.
find_major() {
    { candidates && echo "$2/bin"; } | while IFS= read -r dir; do
        [ "$(major_of "$dir")" != "$1" ] || echo "$dir"
    done | sed -n 1p | grep .
}

apt_has() {
    command -v apt-get >/dev/null 2>&1 && [ "$(id -u)" -eq 0 ] && apt-get update -qq &&
        LC_ALL=C apt-cache policy "$1" | grep -q 'Candidate: [0-9]'
}

chart_postgres() {
    values=$(dirname "$0")/../../charts/apiary/values.yaml
    wanted=$(sed -n 's/^ *image: postgres:\([0-9][0-9]*\).*/\1/p' "$values" | grep .) ||
        { echo "postgres.sh: $values names no Postgres image" >&2 && exit 1; }
    prefix=${XDG_CACHE_HOME:-$HOME/.cache}/apiary/postgres-$wanted
    # Root runs Postgres as another user, who cannot enter root's home directory.
    [ "$(id -u)" -ne 0 ] || prefix=/opt/apiary-postgres-$wanted
    ! find_major "$wanted" "$prefix" || return 0

    if apt_has "postgresql-$wanted" >&2; then
        install_apt "postgresql-$wanted" >&2
    elif command -v micromamba >/dev/null 2>&1; then
        umask 022
        rm -rf "$prefix" # micromamba refuses what is left of a damaged installation
        micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "postgresql=$wanted" >&2
    fi
    ! find_major "$wanted" "$prefix" || return 0
    echo "postgres.sh: the chart's Postgres $wanted was not found: install it from" \
        "https://www.postgresql.org/download/ and add its bin directory to the PATH, or install micromamba" >&2
    exit 1
}

case "${1-}" in
--chart) chart_postgres ;;
--check) find_postgres || { echo "postgres.sh: install Postgres $minimum or newer" >&2 && exit 1; } ;;
*) echo 'usage: postgres.sh --check | --chart' >&2 && exit 2 ;;
esac
