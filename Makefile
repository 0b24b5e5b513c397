# Run `make help` to list the targets.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

export PATH := $(CURDIR)/.bin:$(CURDIR)/.bin/nodejs/bin:$(CURDIR)/tools/dev/node_modules/.bin:$(PATH)
MODULES  := proto pkg services tools
SERVICES := gateway ingest fanout search audit workflow media
# Stamp files are named after the go.sum hash, so tools are rebuilt only when their versions change.
# They are not hidden, so that "rm .bin/*" removes them with the tools.
TOOLS_SUM   := $(firstword $(shell sha256sum tools/dev/go.sum 2>/dev/null || shasum -a 256 tools/dev/go.sum))
TOOLS_STAMP := .bin/stamp-tools-$(TOOLS_SUM)
CHART_SUM   := $(firstword $(shell sha256sum tools/dev/chart/go.sum 2>/dev/null || shasum -a 256 tools/dev/chart/go.sum))
CHART_STAMP := .bin/stamp-chart-tools-$(CHART_SUM)
DEX_SUM     := $(firstword $(shell sha256sum tools/dev/dex/go.sum 2>/dev/null || shasum -a 256 tools/dev/dex/go.sum))
# Kubernetes version that the chart is validated against.
KUBERNETES  := v1.37.2
GOVULNCHECK := v1.11.0

PORT     ?= 3000
GATEWAYS ?= 2
INGESTS  ?= 2
FANOUTS  ?= 2
SEARCHES ?= 2
DATA     ?=
ARGS     ?=
NAME     ?=
ONLY     ?=
REGISTRY ?=
TAG      ?= dev
FUZZTIME ?= 20s
# Curve arithmetic is excluded from race detection. It shares no state between goroutines, and
# instrumenting it makes signing and verification about 30 times slower.
export RACE := -race -gcflags=github.com/decred/dcrd/...=-race=false -gcflags=github.com/btcsuite/btcd/...=-race=false \
	-gcflags=github.com/consensys/gnark-crypto/...=-race=false
# Excluded packages would call the allocators for fixed sizes, which do not tell the detector that memory is new.
RACE_ENV := GOEXPERIMENT=nosizespecializedmalloc
# The timers of a synctest bubble share one context of the race detector, which crashes when
# two threads fire them at once (go.dev/issue/78156). The detector also finds races on one thread. The
# end-to-end tests have no bubbles, so they keep every core.
RACE_WITH_SYNCTEST := $(RACE) -cpu 1
# By default, every process built with -race sleeps for a second before it exits.
export GORACE ?= atexit_sleep_ms=0
# Not every shell expands ~ after DATA=.
data_flag = $(if $(DATA),--data "$(patsubst ~/%,$(HOME)/%,$(DATA))")
# No compiler flags are set anywhere, so make and go share the build cache. The compiler is a third faster
# with fewer garbage collections, and the linker is a fifth faster without debug information.
GO_BUILD := GOGC=400 go build -ldflags=-w

NPM         := npm --silent --prefix services/web
WEB_MODULES := services/web/node_modules/.package-lock.json
BUF         := tools/dev/node_modules/.package-lock.json
API_MODULES := tools/dev/openapi/node_modules/.package-lock.json
DOC_MODULES := tools/dev/docs/node_modules/.package-lock.json
WEB_BUNDLE  := services/gateway/internal/webapp/dist/app/index.html
# The output of the last attempt to build the web app, if it failed.
WEB_FAILURE := .bin/web-failure.log

.PHONY: help
help:
	@sed -nE 's/^##@ (.*)/|\1/p; s/^([a-z0-9-]+):.*## (.*)/  \1~\2/p' $(MAKEFILE_LIST) | tr '|~' '\n\t' | expand -t 17

##@ Run
.PHONY: up demo cluster build web docs site

up: go web-if-possible ## Build and run the all-in-one server (PORT, DATA, ARGS)
	@$(MAKE) -s bin/apiary
	@[ ! -e $(WEB_FAILURE) ] || { printf '\nThe web app could not be built:\n' && grep -v '^make' $(WEB_FAILURE) | tail -n 5 && echo; } >&2
	@exec bin/apiary serve --owner-link --listen 127.0.0.1:$(PORT) $(data_flag) $(ARGS)

demo: go web ## Run the all-in-one with a temporary sample workspace (PORT)
	@$(MAKE) -s bin/apiary
	@cd services/web && exec node --import tsx demo/main.ts $(PORT)

cluster: go web-if-possible servers bin/cluster ## Run each service as a local process (HA=1, GATEWAYS, INGESTS, FANOUTS, SEARCHES, PORT, DATA, ARGS)
	@exec bin/cluster --bin bin --nats-server .bin/nats-server --port $(PORT) --gateways $(GATEWAYS) --ingests $(INGESTS) \
		--fanouts $(FANOUTS) --searches $(SEARCHES) $(if $(filter 1,$(HA)),--ha) $(data_flag) $(ARGS)

build: services bin/cluster bin/chaos bin/bench ## Build all binaries into bin/

web: $(WEB_BUNDLE) ## Build the web app, which later Go builds embed

docs: site ## Build the manual's site, and serve it at http://127.0.0.1:4173
	@exec npm --silent --prefix tools/dev/docs run serve

site: $(DOC_MODULES) ## Only build that site, into tools/dev/docs/.vitepress/dist (SITE_BASE is its path on a server)
	@npm --silent --prefix tools/dev/docs run build

##@ Test
SUITES := static go race conformance modules new-user interop web browsers walkthrough bench chaos
.PHONY: test ci test-all $(SUITES:%=suite/%) ci/race coverage conformance chart-test k8s-e2e fuzz

# Each test copies a database of several hundred files. Keep them in memory if 4 GiB are free.
pg_in_memory = $(shell df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 4 * 2^20 {print "-dir /dev/shm"}')
# Without the race detector, tests mostly wait for timers and servers, so more packages than cores run.
overcommit = $$(($$(getconf _NPROCESSORS_ONLN) + 2))
# The arguments are the packages, additional flags and variables. Callers list tools/e2e first, because it is
# the slowest package. make lint runs go vet.
go_test = go run ./tools/pgtmp $(pg_in_memory) -- env $(3) \
	gotestsum --format pkgname-and-test-fails --format-hide-empty-pkg --hide-summary skipped -- \
	-vet=off -timeout=45m $(2) $(ARGS) $(or $(PACKAGES),$(1))

test: go gotestsum ## Run "go test -short work" with one Postgres server (PACKAGES; ARGS=-short=false runs CI's tests)
	@GOGC=400 $(call go_test,./tools/e2e work,-short -p $(overcommit))

ci: ## Run what every change must pass, which includes make test (needs Linux and root)
	@.ci/run

test-all: ## Run what a release must pass, and skip what has passed at this commit (ONLY names suites; PACKAGES, ARGS, SPECS)
	@tools/setup/suites.sh $(or $(ONLY),$(SUITES))

# The end-to-end tests run the services in their own process, so they count too.
coverage: go gotestsum ## Report the statements of pkg and services that make test reaches (PACKAGES, ARGS)
	@$(MAKE) test ARGS='-coverpkg=./pkg/...,./services/... -coverprofile=coverage.out $(ARGS)'
	@go tool cover -func coverage.out | tail -n 1
	@echo "to see each line, run: go tool cover -html coverage.out"

# The path of a message, whose goroutines share the most memory.
DELIVERY := ./services/gateway/... ./services/fanout/... ./services/ingest/internal/write/commit \
	./services/ingest/internal/write/verify
ci/race: go gotestsum
	@$(call go_test,$(DELIVERY),$(RACE_WITH_SYNCTEST) -p 3,$(RACE_ENV))

# The other steps of make ci are parts of the suites go, race, conformance, new-user and web.
suite/static:
	@.ci/run --static

suite/conformance: conformance

# What the tests with the build tag "integration" start.
PROGRAMS := web-if-possible servers bin/cluster versitygw dex

# Every Go test at its full size.
suite/go: go $(PROGRAMS) gotestsum
	@GOGC=400 $(call go_test,./tools/e2e work,-tags integration -p 3 -shuffle=on)
	@$(if $(PACKAGES),,$(call go_test,./services/apiary ./services/search/internal/plan -sweep,-tags integration -run KeepTheirKeys))

# Packages whose goroutines share memory.
CONCURRENT := $(DELIVERY) ./pkg/nostr/client ./pkg/sdk/... \
	$(patsubst %,./pkg/platform/%/...,bus commitlog lifecycle limit recent rpc) \
	./services/ingest ./services/ingest/internal/chat/presence ./services/search ./services/workflow/internal/engine

suite/race: go $(PROGRAMS) gotestsum
	@$(call go_test,$(CONCURRENT),-tags integration $(RACE_WITH_SYNCTEST) -p 3 -shuffle=on,$(RACE_ENV))
	@$(if $(PACKAGES),,$(call go_test,./tools/e2e,$(RACE) -run '^Test(AccessMatrix_)?Split(_Rules)?$$',$(RACE_ENV)))

# Each module must build outside the workspace. go list -export compiles without linking.
suite/modules: go
	@for m in $(MODULES); do GOWORK=off go -C $$m list -export ./... >/dev/null; done

suite/new-user:
	@tools/setup/new-user.sh make test
	@tools/setup/new-user.sh tools/setup/quickstart.sh

suite/interop: go web-if-possible servers bin/cluster
	@tools/interop/run.sh cluster
	@tools/interop/run.sh all-in-one

suite/web: go web servers bin/cluster $(if $(SPECS),$(filter dex,$(SPECS)),dex)
	@chromium=$$(tools/setup/web.sh chromium) && CHROMIUM=$$chromium $(NPM) test -- $(SPECS)

suite/browsers: go web servers bin/cluster
	@firefox=$$(tools/setup/web.sh browsers) && FIREFOX=$$firefox xvfb-run -a -s '-screen 0 1600x1100x24' $(NPM) run test:browsers

suite/walkthrough: go bin/apiary
	@go run ./tools/check/walk --bin bin services/docs/getting-started/walkthrough.md
	@go build -o bin/ ./tools/examples/echobot ./tools/examples/shellagent
	@go run ./tools/check/walk --bin bin services/docs/getting-started/bot.md
	@go run ./tools/check/walk --bin bin services/docs/how-to/git.md
	@go run ./tools/check/walk --bin bin services/docs/getting-started/incident.md
	@slack_sdk=$$(tools/interop/slack/setup.sh) && PYTHONPATH=$$slack_sdk \
		go run ./tools/check/walk --bin bin services/docs/getting-started/automations.md

suite/bench:
	@$(MAKE) bench NAME=history ARGS=-reduced
	@$(MAKE) bench NAME=company ARGS=-reduced
	@$(MAKE) bench NAME=go ARGS=-short
	@$(MAKE) bench NAME=overload ONLY= ARGS='--users 800 --flood 15s'
	@$(MAKE) loadgen NAME=smoke ARGS=

# Every chaos suite but agents, proxies and upgrade, which need a container image, Envoy or a second version.
CHAOS := delivery ha stalls move tenants hostile import workflow notify huddle alerts
small/delivery := SECONDS=12 ARGS='--subscribers 50'
small/move     := ARGS='--events 5000'
small/tenants  := ARGS='--duration 3s'
small/hostile  := ARGS='--mb 20'
small/import   := ARGS='--events 50000 --messages 30000'
small/workflow := ARGS='--runs 100'
small/notify   := ARGS='--mentions 200'
small/huddle   := SECONDS=20
suite/chaos:
	@tools/setup/suites.sh $(CHAOS:%=chaos-%)

suite/chaos-%: FORCE
	@$(MAKE) chaos NAME=$* ONLY= ARGS= $(small/$*)

conformance: $(if $(URL),go,servers) ## Check the NIPs on both topologies, or on any relay (URL, ARGS)
	@go run ./tools/conformance/cmd/conformance $(if $(URL),run $(ARGS) $(URL),local $(ARGS))

chart-test: $(CHART_STAMP) ## Lint, render, validate and unit-test the Helm chart
	@tools/setup/chart-test.sh

k8s-e2e: $(CHART_STAMP) $(WEB_MODULES) ## Build the images, and test the chart in the current kubectl context (REGISTRY, TAG, GATEWAY_CLASS, ONLY, ARGS)
	@REGISTRY=$(REGISTRY) TAG=$(TAG) deploy/k8s/e2e.sh $(ARGS)

fuzz: go ## Run every fuzz target (FUZZTIME)
	@tools/setup/fuzz.sh $(FUZZTIME)

##@ Develop
.PHONY: fmt lint gen gen-api gen-messages doc screenshots chart-golden kube-schemas schema-version tidy advisories clean

fmt: $(TOOLS_STAMP) $(BUF) ## Format Go and protobuf
	@golangci-lint fmt $(foreach m,$(filter-out proto,$(MODULES)),./$(m)/...)
	@cd proto && buf format -w

lint: $(TOOLS_STAMP) $(BUF) $(WEB_MODULES) ## Lint the protos, the web app and all Go modules
	@cd proto && buf format --diff --exit-code && buf lint
	@tools/setup/proto-breaking.sh
	@for m in $(MODULES); do GOWORK=off go -C $$m mod tidy -diff; done
	@$(NPM) run lint
	@golangci-lint run $(foreach m,$(MODULES),./$(m)/...)
	@golangci-lint run -c tools/check/access.golangci.yml $(foreach m,$(filter-out proto tools,$(MODULES)),./$(m)/...)

gen: $(TOOLS_STAMP) $(BUF) ## Regenerate protobuf code, API files, message catalogs and reference pages
	@cd proto && rm -rf gen && buf generate
	@$(MAKE) gen-api gen-messages doc

gen-messages: $(WEB_MODULES) ## Extract the web app's messages, and update the catalogs of translations
	@$(NPM) run extract

gen-api: $(API_MODULES) ## Regenerate the OpenAPI file, and the API types and kinds of the web app
	@go run ./tools/gen/genapi
	@npm --silent --prefix tools/dev/openapi run generate

doc: services ## Regenerate the reference pages and the chart's README and schema
	@go run ./tools/gen/gendoc --bin bin

screenshots: go web ## Regenerate the documentation's screenshots from the demo (PORT; needs Chromium, an emoji font and pngquant)
	@command -v pngquant >/dev/null || { echo "install pngquant, which compresses the screenshots" >&2; exit 1; }
	@$(MAKE) -s bin/apiary
	@chromium=$$(tools/setup/web.sh chromium) && cd services/web && CHROMIUM=$$chromium node --import tsx e2e/screenshots.ts $(PORT)

chart-golden: $(CHART_STAMP) ## Update the chart's golden files, then test the chart
	@tools/setup/chart-test.sh --update

kube-schemas: go ## Regenerate the Kubernetes schemas used by chart-test
	@dir=$$(GOWORK=off GOFLAGS= go mod download -json k8s.io/kubernetes@$(KUBERNETES) | sed -n 's/^\t"Dir": "\(.*\)",*$$/\1/p') && rm -rf tools/gen/kubeschema/schemas && \
		go run ./tools/gen/kubeschema -swagger "$$dir/api/openapi-spec/swagger.json" -o tools/gen/kubeschema/schemas ConfigMap CronJob Deployment HorizontalPodAutoscaler \
		Ingress Job Namespace NetworkPolicy PersistentVolumeClaim Pod PodDisruptionBudget ResourceQuota Role RoleBinding Secret Service ServiceAccount StatefulSet

schema-version: go ## Raise the schema's version, after a change to a migration or a definition
	@go test -vet=off ./pkg/model/schema -run TestVersion -update

tidy: ## Tidy every module and the workspace
	@go work sync
	@for m in $(MODULES); do (cd $$m && GOWORK=off go mod tidy); done

# govulncheck reports the Go advisories whose code Apiary calls. The npm projects are those that users receive.
advisories: go ## Check the Go and npm dependencies for security advisories (needs the network)
	@status=0; \
		go run golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK) $(MODULES:%=./%/...) || status=1; \
		for project in services/web deploy/agent; do npm --prefix $$project audit --omit=dev || status=1; done; \
		exit $$status

clean: ## Remove build output
	@rm -rf bin coverage.out $(dir $(WEB_BUNDLE))

##@ Release
.PHONY: images agent-image lint-release

ENGINE ?= $(shell docker version >/dev/null 2>&1 && echo docker || echo podman)
# Without a registry, an image gets two names. Kubernetes looks for the first one on a node. The second one is
# for FROM, because it cannot be pulled from Docker Hub.
images: ## Build the container images with Docker or Podman (ENGINE, REGISTRY, TAG, ONLY, ARGS; PUSH=1 publishes them)
	@$(if $(PUSH),$(if $(REGISTRY),,$(error PUSH needs REGISTRY, such as REGISTRY=registry.example)))
	@engine='$(ENGINE)'; for s in $(or $(ONLY),$(SERVICES) apiary agent); do \
		package=./services/$$s/cmd/$$s; [ -d $$package ] || package=./tools/$$s; \
		source="-f deploy/docker/Dockerfile --build-arg SERVICE=$$s --build-arg PACKAGE=$$package --build-arg VERSION=$(TAG)"; \
		[ $$s != agent ] || source="-f deploy/agent/Dockerfile"; \
		$$engine build $$source $(foreach r,$(or $(REGISTRY),docker.io localhost),-t $(r)/apiary/$$s:$(TAG)) $(ARGS) .; \
		$(if $(PUSH),$$engine push $(REGISTRY)/apiary/$$s:$(TAG);) done

agent-image: ## Build only the image in which agents work (the same variables)
	@$(MAKE) images ONLY=agent

lint-release: ## Lint the release configuration (needs goreleaser and actionlint)
	@goreleaser check
	@actionlint

include tools/measure.mk

# The remaining targets install or build what the others need.
.PHONY: go services servers node web-if-possible tools nats-server gotestsum chart-tools versitygw dex skaffold FORCE
FORCE:

go:
	@command -v go >/dev/null || { echo "go is not on the PATH: install Go $(word 2,$(shell grep '^go ' go.work)) or newer, see https://go.dev/dl/" >&2; exit 1; }

node: go
	@tools/setup/web.sh node >/dev/null

web-if-possible:
	@mkdir -p .bin && { $(MAKE) -s web 2>&1 | tee $(WEB_FAILURE) >&2 && rm $(WEB_FAILURE); } || echo "continuing without the web app" >&2

$(WEB_BUNDLE): $(WEB_MODULES) $(shell find services/web/src services/web/public services/web/compat services/web/locales) services/web/index.html services/web/vite.config.ts
	@echo "building the web app"
	@$(NPM) run build

$(WEB_MODULES) $(API_MODULES) $(DOC_MODULES) $(BUF): %/node_modules/.package-lock.json: %/package-lock.json | node
	@echo "installing the packages of $*"
	@npm --silent --prefix $* ci --include=dev --no-audit --no-fund --loglevel=error

bin/%: FORCE | go
	@mkdir -p bin
	@[ -e $@ ] || echo "building $@ (the first time takes a few minutes)"
	@$(GO_BUILD) -o $@ $(or $(wildcard ./services/$*/cmd/$*),./tools/$*)

# One command links the binaries in parallel.
services: go
	@mkdir -p bin
	@[ -e bin/gateway ] || echo "building the services (the first time takes a few minutes)"
	@$(GO_BUILD) -o bin/ $(foreach s,$(SERVICES) apiary,./services/$(s)/cmd/$(s))

# What a local cluster runs.
servers: services nats-server

tools: $(TOOLS_STAMP)

# Builds a single pinned tool, so that running and testing do not require building the linters.
define tool
	@[ -e $(TOOLS_STAMP) ] || [ -e .bin/stamp-$@-$(TOOLS_SUM) ] || { mkdir -p .bin && echo "building the pinned $@ (once)" && \
		GOWORK=off GOGC=400 GOBIN=$(CURDIR)/.bin go -C tools/dev install $(1) && touch .bin/stamp-$@-$(TOOLS_SUM); }
endef
nats-server: go
	$(call tool,github.com/nats-io/nats-server/v2)
gotestsum: go
	$(call tool,gotest.tools/gotestsum)

$(TOOLS_STAMP): | go
	@mkdir -p .bin && rm -f .bin/stamp-tools-*
	@echo "building the pinned developer tools (once; several minutes)"
	@GOWORK=off GOGC=400 GOBIN=$(CURDIR)/.bin go -C tools/dev install tool
	@touch $@

chart-tools: $(CHART_STAMP)
$(CHART_STAMP): | go
	@mkdir -p .bin && rm -f .bin/stamp-chart-tools-*
	@echo "building the pinned chart tools (once; several minutes)"
	@GOWORK=off GOGC=400 GOBIN=$(CURDIR)/.bin go -C tools/dev/chart install tool
	@touch $@

# The S3 server for tests. It is not in tools/dev because of its many dependencies.
VERSITYGW := v1.12.0
versitygw: go
	@[ -e .bin/stamp-versitygw-$(VERSITYGW) ] || { echo "building versitygw (first run only)" && GOWORK=off GOBIN=$(CURDIR)/.bin \
		go install github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW) && touch .bin/stamp-versitygw-$(VERSITYGW); }

# The OpenID Connect provider for tests. They give it Postgres, so it does not need cgo for SQLite.
dex: go
	@[ -e .bin/stamp-dex-$(DEX_SUM) ] || { mkdir -p .bin && echo "building Dex (first run only)" && CGO_ENABLED=0 GOWORK=off \
		GOGC=400 GOBIN=$(CURDIR)/.bin go -C tools/dev/dex install tool && touch .bin/stamp-dex-$(DEX_SUM); }

# "go install" refuses the replace directives of Skaffold's go.mod, so it is built as the main module. Without
# optimization, that takes about nine CPU minutes.
SKAFFOLD := v2.24.0
skaffold: go
	@[ -e .bin/stamp-skaffold-$(SKAFFOLD) ] || { mkdir -p .bin && echo "building Skaffold (first run only)" && \
		export GOWORK=off GOFLAGS=-mod=readonly CGO_ENABLED=0 GOGC=400 && module=github.com/GoogleContainerTools/skaffold/v2 && \
		go mod download $$module@$(SKAFFOLD) && go build -C "$$(go list -m -f '{{.Dir}}' $$module@$(SKAFFOLD))" -buildvcs=false \
		-gcflags='all=-N -l -dwarf=false' -ldflags="-s -w -X $$module/pkg/skaffold/version.version=$(SKAFFOLD)" \
		-o $(CURDIR)/.bin/skaffold ./cmd/skaffold && touch .bin/stamp-skaffold-$(SKAFFOLD); }
