#!/bin/sh
# Installs the Postgres server binaries (version 15 or newer) for `make up`, `make test` and
# `make cluster`. Does nothing if they are present or DATABASE_URL is set. Installation requires root
# or passwordless sudo; otherwise the script prints the command to run. It never starts a server.
#
# usage: postgres.sh [--check | --chart]
#   --check  prints the binary directory, or exits 1 if there is none
#   --chart  prints the binary directory of the Helm chart's major version, and installs it if necessary
set -eu

minimum=15

# major_of DIR prints the major version of the Postgres installation in DIR, if any.
major_of() {
    [ -x "$1/postgres" ] && [ -x "$1/initdb" ] || return 0
    "$1/postgres" --version 2>/dev/null | sed -n 's/^postgres (PostgreSQL) \([0-9][0-9]*\).*/\1/p'
}

# candidates prints the directories to search, in the same order as pkg/postgres/local.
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

# as_root runs a command as root without prompting for a password.
as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    else
        sudo -n "$@"
    fi
}

can_be_root() {
    [ "$(id -u)" -eq 0 ] || { command -v sudo >/dev/null 2>&1 && sudo -n true 2>/dev/null; }
}

# give_up prints the remedy in $1 and exits.
give_up() {
    echo "postgres.sh: Postgres $minimum or newer not found: $1, or set DATABASE_URL to use an existing server" >&2
    exit 1
}

# install_apt PACKAGE installs Postgres.
# Debian's package creates and starts a cluster on port 5432. A temporary drop-in prevents that.
install_apt() {
    dropin=/etc/postgresql-common/createcluster.d/apiary-setup.conf
    as_root mkdir -p "${dropin%/*}"
    echo 'create_main_cluster = false' | as_root tee "$dropin" >/dev/null
    status=0
    as_root env DEBIAN_FRONTEND=noninteractive apt-get update -qq || status=$?
    [ "$status" -ne 0 ] ||
        as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$1" || status=$?
    as_root rm -f "$dropin"
    return "$status"
}

# install_dnf enables the newest module stream, because the default stream is too old.
install_dnf() {
    for stream in 17 16 15; do
        if as_root dnf -q -y module enable "postgresql:$stream" >/dev/null 2>&1; then
            break
        fi
    done
    as_root dnf -q -y install postgresql-server
}

install_apk() {
    for package in postgresql17 postgresql16 postgresql15; do
        if as_root apk add --quiet "$package" 2>/dev/null; then
            return 0
        fi
    done
    return 1
}

# find_major MAJOR PREFIX prints the first directory with that version, also looking in PREFIX, or fails.
find_major() {
    { candidates && echo "$2/bin"; } | while IFS= read -r dir; do
        [ "$(major_of "$dir")" != "$1" ] || echo "$dir"
    done | sed -n 1p | grep .
}

apt_has() {
    command -v apt-get >/dev/null 2>&1 && can_be_root && as_root apt-get update -qq &&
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
        micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "postgresql=$wanted" >&2
    fi
    ! find_major "$wanted" "$prefix" || return 0
    echo "postgres.sh: the chart's Postgres $wanted was not found: install it from" \
        "https://www.postgresql.org/download/ and add its bin directory to the PATH, or install micromamba" >&2
    exit 1
}

# Package manager output goes to stderr because callers parse stdout.
main() {
    if [ "${1-}" = --chart ]; then
        chart_postgres
        return 0
    fi
    if found=$(find_postgres); then
        [ "${1-}" != --check ] || echo "$found"
        return 0
    fi
    [ "${1-}" != --check ] || exit 1
    [ -z "${DATABASE_URL-}" ] || return 0

    if command -v apt-get >/dev/null 2>&1; then
        can_be_root || give_up 'run "sudo apt-get install postgresql"'
        echo 'postgres.sh: installing Postgres with apt-get' >&2
        install_apt postgresql >&2 || give_up 'apt-get could not install the package "postgresql"'
    elif command -v dnf >/dev/null 2>&1; then
        can_be_root || give_up 'run "sudo dnf install postgresql-server"'
        echo 'postgres.sh: installing Postgres with dnf' >&2
        install_dnf >&2 || give_up 'dnf could not install the package "postgresql-server"'
    elif command -v apk >/dev/null 2>&1; then
        can_be_root || give_up 'run "apk add postgresql17" as root'
        echo 'postgres.sh: installing Postgres with apk' >&2
        install_apk >&2 || give_up 'apk could not install the package "postgresql17"'
    elif command -v brew >/dev/null 2>&1; then
        echo 'postgres.sh: installing Postgres with brew' >&2
        brew install --quiet postgresql@17 >&2 || give_up 'brew could not install "postgresql@17"'
    else
        give_up "install the Postgres server with this system's package manager"
    fi
    find_postgres >/dev/null || give_up "the system package is too old; install from https://www.postgresql.org/download/"
}

main "$@"
