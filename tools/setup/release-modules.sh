#!/usr/bin/env bash
# Prepares the Go modules of a release from HEAD, and checks that an outsider can use them.
#
# usage: release-modules.sh VERSION [--tag]      for example, release-modules.sh v0.11.0
#
# On main, the modules find each other through replace directives, which `go install` refuses. In a
# temporary clone, this script makes them require VERSION of each other instead, and adds the built
# web app. With --tag, it copies the tags proto/VERSION, pkg/VERSION and services/VERSION into this
# repository. It pushes nothing.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD
version=${1:?usage: release-modules.sh VERSION [--tag]}
prefix=github.com/apiary-relay/apiary
modules=(proto pkg services) # each depends on those before it
bundle=services/gateway/internal/webapp/dist/app

make -s web
temporary=$(mktemp -d)
trap 'chmod -R u+w "$temporary" && rm -rf "$temporary"' EXIT

# Separate module caches keep the unpublished version out of the user's own cache.
upstream="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOWORK=off GONOSUMDB=$prefix GOFLAGS=-trimpath

tag_modules() (
	export GOMODCACHE=$temporary/published GOPROXY=$upstream GONOPROXY=$prefix
	export GIT_CONFIG_GLOBAL=$temporary/gitconfig
	git config --global "url.file://$temporary/clone.insteadOf" "https://$prefix"
	git config --global user.name "$(git log -1 --format=%cn)"
	git config --global user.email "$(git log -1 --format=%ce)"
	git clone -q --no-tags . "$temporary/clone"
	cd "$temporary/clone"
	cp -R "$root/$bundle" "$bundle"
	for i in "${!modules[@]}"; do
		module=${modules[i]}
		for dependency in "${modules[@]:0:i}"; do
			go -C "$module" mod edit -dropreplace "$prefix/$dependency" -require "$prefix/$dependency@$version"
		done
		go -C "$module" mod tidy
		git add --force "$module"
		git commit -q --allow-empty -m "$module: release $version"
		git tag "$module/$version"
		go mod download "$prefix/$module@$version"
	done
)

# A module cache's download directory has the layout of a module proxy.
check_modules() (
	export GOMODCACHE=$temporary/outsider GOBIN=$temporary/bin
	export GOPROXY="file://$temporary/published/cache/download,$upstream"
	cp -R tools/examples/echobot "$temporary/bot"
	cd "$temporary/bot"
	go mod init example.com/bot
	go get "$prefix/pkg/sdk@$version"
	go list -m all >/dev/null
	go build .
	go install "$prefix/services/apiary/cmd/apiary@$version"
	"$GOBIN/apiary" --version | grep -F "$version"
)

tag_modules
check_modules
if [ "${2:-}" = --tag ]; then
	for module in "${modules[@]}"; do
		git fetch -q --no-tags "$temporary/clone" tag "$module/$version"
	done
fi
echo "go get, go list -m all and go install work with $version"
