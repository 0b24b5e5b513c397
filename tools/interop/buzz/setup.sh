#!/usr/bin/env bash
# Installs OpenClaw and buzzkit in a cache directory, unless they are there already, and prints its path.
# They need Node.js 24 and Python 3.12. If the PATH has older versions, micromamba installs them.
set -euo pipefail
cd "$(dirname "$0")"
sum=$(cat package-lock.json requirements.txt | cksum | cut -d ' ' -f 1)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/apiary/buzz-clients-$sum

has_runtimes() {
	node -e 'const [a, b] = process.versions.node.split(".").map(Number); process.exit(a * 100 + b < 2416 ? 1 : 0)' &&
		python3 -c 'import sys; sys.exit(sys.version_info < (3, 12))'
} 2>/dev/null

install() {
	rm -rf "$dir"
	mkdir -p "$dir"
	if ! has_runtimes; then
		if ! command -v micromamba >/dev/null; then
			echo "Buzz's clients need Node.js 24.16 and Python 3.12 or newer: install them, or install micromamba"
			exit 1
		fi
		micromamba create --yes --quiet --prefix "$dir/runtimes" --channel conda-forge 'nodejs>=24.16,<25' python=3.12
		PATH=$dir/runtimes/bin:$PATH
	fi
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
