#!/usr/bin/env bash
# Installs OpenClaw and buzzkit in a cache directory, unless they are there already, and prints its path.
set -euo pipefail
cd "$(dirname "$0")"
sum=$(cat package-lock.json requirements.txt | cksum | cut -d ' ' -f 1)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/apiary/buzz-clients-$sum

install() {
	rm -rf "$dir"
	mkdir -p "$dir"
	ln -sf "$(command -v node)" "$dir/node"
	cp .npmrc package.json package-lock.json "$dir"
	npm --prefix "$dir" ci --silent --ignore-scripts --omit=optional
	python3 -m venv --clear "$dir/python"
	"$dir/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --requirement requirements.txt
	touch "$dir/.complete"
}

is_intact() {
	[ -e "$dir/.complete" ] && [ -x "$dir/node" ] && [ -e "$dir/node_modules/openclaw/package.json" ] &&
		"$dir/python/bin/python" -c 'import buzzkit'
} 2>/dev/null

is_intact || install >&2
cp openclaw-bot.mjs "$dir" # Node looks for packages beside the script
echo "$dir"
