#!/bin/sh
# Prints the path of a tool that the web app needs, installing it with the system package manager if
# it is missing. Installation requires root, passwordless sudo or Homebrew.
#
# usage: web.sh node|chromium
set -eu

find_node() {
    command -v npm >/dev/null && node -e '
        const [major, minor] = process.versions.node.split(".").map(Number)
        if (!(major > 22 || (major === 22 && minor >= 12) || (major === 20 && minor >= 19))) process.exit(1)
        console.log(process.execPath)'
}

find_chromium() {
    for name in "${CHROMIUM:-chromium}" chromium-browser google-chrome \
        '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome'; do
        command -v "$name" && return
    done
    return 1
}

# install_packages FORMULA PACKAGE... installs the Homebrew formula or the Linux packages.
install_packages() {
    formula=$1
    shift
    sudo='sudo -n'
    [ "$(id -u)" -ne 0 ] || sudo=
    echo "web.sh: installing $*"
    if command -v apt-get >/dev/null; then
        $sudo apt-get update -qq &&
            $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
    elif command -v dnf >/dev/null; then
        $sudo dnf -q -y install "$@"
    elif command -v apk >/dev/null; then
        $sudo apk add --quiet "$@"
    else
        brew install --quiet "$formula"
    fi
}

# Debian 12 and Ubuntu 24.04 package Node.js 18, which cannot build the app.
packaged_node_is_old() {
    LC_ALL=C apt-cache policy nodejs 2>/dev/null | grep -q 'Candidate: 1[0-9]\.'
}

give_up() {
    echo "web.sh: $1" >&2
    exit 1
}

case "${1-}" in
node)
    command -v npm >/dev/null || packaged_node_is_old || install_packages node nodejs npm >&2 || true
    find_node || give_up 'install Node.js 20.19, 22.12 or newer with npm, see https://nodejs.org/en/download'
    ;;
chromium)
    find_chromium >/dev/null || install_packages google-chrome chromium >&2 || true
    find_chromium || give_up 'install Chromium or Google Chrome, or set CHROMIUM to its path'
    ;;
*) give_up 'usage: web.sh node|chromium' ;;
esac
