#!/bin/sh
# Prints the path of a tool that the web app needs. If no suitable Node.js is installed, the script
# downloads one and links it as .bin/nodejs, which the Makefile has on its PATH.
# For "browsers", it checks for WebKitGTK's driver and Xvfb, and prints the path of Firefox.
#
# usage: web.sh node|chromium|browsers
set -eu
cd "$(dirname "$0")/../.."

find_node() {
    command -v npm >/dev/null && node -e '
        if (parseInt(process.versions.node) < 26) process.exit(1)
        console.log(process.execPath)'
}

find_chromium() {
    for name in "${CHROMIUM:-chromium}" chromium-browser google-chrome \
        '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome'; do
        command -v "$name" && return
    done
    return 1
}

give_up() {
    echo "web.sh: $1" >&2
    exit 1
}

case "${1-}" in
node)
    rm -f .bin/nodejs # an installed Node.js takes precedence
    if ! find_node >/dev/null && downloaded=$(go run ./tools/setup/getnode); then
        mkdir -p .bin
        ln -s "$downloaded" .bin/nodejs
        PATH=$downloaded/bin:$PATH
    fi
    if [ -e .bin/nodejs ] && ! failure=$(node --version 2>&1); then
        give_up "the downloaded Node.js does not start: $failure
On Debian and Ubuntu, it needs the package libatomic1, and on Fedora libatomic."
    fi
    find_node || give_up 'install Node.js 26 or newer with npm, see https://nodejs.org/en/download'
    ;;
chromium)
    find_chromium || give_up 'install Chromium or Google Chrome, or set CHROMIUM to its path'
    ;;
browsers)
    hint='on Debian, run: apt-get install firefox-esr webkit2gtk-driver xvfb xauth'
    command -v WebKitWebDriver >/dev/null || give_up "install WebKitGTK's WebDriver; $hint"
    command -v xvfb-run >/dev/null || give_up "install Xvfb; $hint"
    command -v "${FIREFOX:-firefox-esr}" || command -v firefox || give_up "install Firefox, or set FIREFOX to its path; $hint"
    ;;
*) give_up 'usage: web.sh node|chromium|browsers' ;;
esac
