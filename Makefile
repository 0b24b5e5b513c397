# Run `make help` to list the targets.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

export PATH := $(CURDIR)/.bin:$(PATH)
# Builds and tests use the same flags so that they share the build cache.
export GOFLAGS += -trimpath
MODULES  := proto pkg services tools
SERVICES := gateway ingest fanout search audit workflow media
# Stamp files are named after the go.sum hash, so tools are rebuilt only when their versions change.
TOOLS_SUM   := $(firstword $(shell sha256sum tools/dev/go.sum 2>/dev/null || shasum -a 256 tools/dev/go.sum))
TOOLS_STAMP := .bin/.tools-$(TOOLS_SUM)
CHART_SUM   := $(firstword $(shell sha256sum tools/dev/chart/go.sum 2>/dev/null || shasum -a 256 tools/dev/chart/go.sum))
CHART_STAMP := .bin/.chart-tools-$(CHART_SUM)
# Kubernetes version that the chart is validated against.
KUBERNETES  := v1.37.2

PORT     ?= 3000
GATEWAYS ?= 2
INGESTS  ?= 2
FANOUTS  ?= 2
SEARCHES ?= 2
DATA     ?=
ARGS     ?=
MB       ?= 200
SECONDS ?= 60
ONLY     ?=
REGISTRY ?=
TAG      ?= dev
FUZZTIME ?= 20s
BENCHTIME ?= 1x
# Curve arithmetic is excluded from race detection. It shares no state between goroutines, and
# instrumenting it makes signing and verification about 30 times slower.
export RACE := -race -gcflags=github.com/decred/dcrd/...=-race=false -gcflags=github.com/btcsuite/btcd/...=-race=false \
	-gcflags=github.com/consensys/gnark-crypto/...=-race=false
# By default, every process built with -race sleeps for a second before it exits.
export GORACE ?= atexit_sleep_ms=0
# Not every shell expands ~ after DATA=.
data_flag = $(if $(DATA),--data "$(patsubst ~/%,$(HOME)/%,$(DATA))")

.PHONY: help up cluster build test test-go test-short interop conformance conformance-local
.PHONY: walkthrough bench hostile chaos bench-fanout bench-media versitygw peers bench-go fuzz-short tools
.PHONY: gen fmt lint proto-check chart-tools chart-test chart-golden kube-schemas tidy check doc
.PHONY: clean ci postgres go nats-server gotestsum

help: ## List the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 19

up: postgres web-if-possible ## Build and run the all-in-one server (PORT, DATA, ARGS)
	@$(MAKE) -s bin/apiary
	@exec bin/apiary serve --owner-link --listen 127.0.0.1:$(PORT) $(data_flag) $(ARGS)

.PHONY: demo web web-if-possible node test-web lint-web
NPM         := npm --silent --prefix services/web
WEB_MODULES := services/web/node_modules/.package-lock.json
WEB_BUNDLE  := services/gateway/internal/webapp/dist/app/index.html

demo: postgres web ## Run the all-in-one with a temporary sample workspace (PORT)
	@$(MAKE) -s bin/apiary
	@cd services/web && exec node --import tsx demo/main.ts $(PORT)

web: $(WEB_BUNDLE) ## Build the web app, which later Go builds embed

web-if-possible:
	@$(MAKE) -s web || echo "continuing without building the web app" >&2

$(WEB_BUNDLE): $(WEB_MODULES) $(shell find services/web/src) services/web/index.html services/web/vite.config.ts
	@echo "building the web app"
	@$(NPM) run build

$(WEB_MODULES): services/web/package-lock.json | node
	@echo "installing the web app's packages"
	@$(NPM) ci --include=dev --no-audit --no-fund --loglevel=error

node:
	@tools/setup/web.sh node >/dev/null

test-web: postgres web nats-server ## Test the web app in Chromium against a local cluster (SPECS)
	@$(MAKE) build
	@chromium=$$(tools/setup/web.sh chromium) && CHROMIUM=$$chromium $(NPM) test -- $(SPECS)

lint-web: $(WEB_MODULES) ## Lint and type-check the web app
	@$(NPM) run lint

cluster: postgres web-if-possible build nats-server ## Run each service as a local process (HA=1, GATEWAYS, INGESTS, FANOUTS, SEARCHES, PORT, DATA, ARGS)
	@exec bin/cluster --bin bin --nats-server .bin/nats-server --port $(PORT) --gateways $(GATEWAYS) --ingests $(INGESTS) \
		--fanouts $(FANOUTS) --searches $(SEARCHES) $(if $(filter 1,$(HA)),--ha) $(data_flag) $(ARGS)

build: go ## Build all binaries into bin/
	@mkdir -p bin
	@[ -e bin/cluster ] || echo "building bin/ (the first time takes a few minutes)"
	@go build -o bin/ $(foreach s,$(SERVICES) apiary,./services/$(s)/cmd/$(s)) ./tools/cluster ./tools/chaos ./tools/bench ./tools/pgtmp

bin/%: FORCE
	@mkdir -p bin
	@[ -e $@ ] || echo "building $@ (the first time takes a few minutes)"
	@go build -o $@ ./services/$*/cmd/$*
.PHONY: FORCE
FORCE:

go:
	@command -v go >/dev/null || { echo "go is not on the PATH: install Go $(word 2,$(shell grep '^go ' go.work)) or newer, see https://go.dev/dl/" >&2; exit 1; }

postgres: go ## Install Postgres with the system package manager if it is missing
	@tools/setup/postgres.sh

test: postgres web ## Run every test: Go with -race -shuffle=on, the interop suite and the web app
	@tools/interop/run.sh --check
	@$(MAKE) test-go
	@$(MAKE) interop
	@$(MAKE) test-web

# Each test copies a database of several hundred files. Keep them in memory if 4 GiB are free.
pg_in_memory = $(shell df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 4 * 2^20 {print "-dir /dev/shm"}')

# Several packages run the binaries in bin/, and each would relink stale ones. GOGC applies only to
# the compiler and linker. tools/e2e is the slowest package, so it starts first. make lint runs go vet.
test-go: postgres build nats-server versitygw gotestsum ## Run the Go tests against a temporary Postgres (ARGS)
	@bin/pgtmp $(pg_in_memory) -- gotestsum --format pkgname-and-test-fails --format-hide-empty-pkg -- \
		$(RACE) -toolexec 'env GOGC=400' -vet=off -shuffle=on -timeout=20m $(ARGS) ./tools/e2e work

test-short: postgres nats-server ## Run the Go tests without the race detector
	@go run ./tools/pgtmp -- go test -short $(ARGS) work

.PHONY: test-backup
test-backup: postgres ## Back up a busy community, restore it and compare the two (EVENTS)
	@go run ./tools/pgtmp -- go test -count=1 -timeout 30m -v ./services/apiary/cmd/apiary -run '^TestBackup' -backup-events $(or $(EVENTS),200000) | \
		awk '/^RESULT /{result=$$0; next} /^ok /{ok=1} !/^=== /{print} END{print result; exit !ok}'

.PHONY: test-git
test-git: postgres versitygw ## Test Git hosting and its guide, and compare its speed with git http-backend (COMMITS)
	@$(MAKE) -s bin/apiary
	@go run ./tools/walk --bin bin services/docs/how-to/git.md
	@go run ./tools/pgtmp -- go test -count=1 ./services/media/internal/git
	@go run ./tools/pgtmp -- go test -count=1 -v ./tools/e2e -run '^TestGit' -git-commits $(or $(COMMITS),2000) | \
		awk '/^RESULT /{result=$$0; next} /^ok /{ok=1} !/^=== /{print} END{print result; exit !ok}'

interop: postgres build nats-server ## Run nostr-tools, NDK, go-nostr and the MCP and ACP SDKs against both topologies
	@tools/interop/run.sh

conformance: go ## Run the NIP conformance suite against any relay (URL, ARGS)
	@go run ./tools/conformance/cmd/conformance run $(ARGS) $(or $(URL),$(error URL is required; example: make conformance URL=ws://localhost:3000))

conformance-local: postgres build nats-server ## Start both topologies and run the conformance suite against each
	@go run ./tools/conformance/cmd/conformance local $(ARGS)

walkthrough: postgres ## Run the commands in the walkthrough and check their output
	@$(MAKE) -s bin/apiary
	@go run ./tools/walk --bin bin services/docs/getting-started/walkthrough.md
	@go build -o bin/ ./tools/echobot
	@go run ./tools/walk --bin bin services/docs/getting-started/bot.md
	@go run ./tools/walk --bin bin services/docs/how-to/git.md

bench: postgres build ## Run the benchmark that ARGS names
	@bin/bench $(ARGS)

hostile: postgres build ## Send abusive traffic and measure its effect on other clients (MB, ARGS)
	@bin/bench hostile -mb $(MB) $(ARGS)

bench-fanout: postgres build nats-server peers ## Compare live delivery with khatru, rely and Centrifugo (ARGS)
	@command -v taskset >/dev/null || { echo "taskset is not on the PATH: install util-linux" >&2; exit 1; }
	@taskset --cpu-list 1 bin/bench fanout $(ARGS)

.PHONY: bench-compare bench-scale
bench-scale: postgres ## Check query plans and latency on five million events in 36 partitions
	@go run ./tools/pgtmp -- go -C services/search/internal/store test -timeout 1h -run AtScale -scale 5000000 | grep -vE '^(PASS|ok)'

bench-compare: postgres build peers ## Compare write and query costs with another commit and other relays (BASE, ARGS)
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
		git archive $(or $(BASE),$(error BASE is required; example: make bench-compare BASE=main)) | tar -x -C "$$dir" && \
		go -C "$$dir" build -o $(CURDIR)/bin/base/ ./services/apiary/cmd/apiary
	@taskset --cpu-list 1 bin/bench compare $(ARGS)

.PHONY: bench-search
bench-search: postgres build ## Measure full-text and graph queries on one million messages (ARGS)
	@bin/bench search $(ARGS)

bench-media: postgres build nats-server ## Measure media throughput against nginx, and memory use for a 1 GiB file (ARGS)
	@bin/bench media $(ARGS)

.PHONY: bench-import
bench-import: postgres build ## Import a million events with two kills, then verify an export (ARGS)
	@bin/bench import $(ARGS)

.PHONY: loadgen loadgen-smoke loadgen-soak loadgen-costs loadgen-image
SCENARIO := local-smoke
NAME     := $(SCENARIO)
REPORTS  := .data/loadgen
# The arguments are the scenario and the name of its reports.
run_scenario = mkdir -p $(REPORTS) && bin/loadgen local tools/loadgen/scenarios/$(1).toml \
	--report $(REPORTS)/$(2).json --html $(REPORTS)/$(2).html $(ARGS)

bin/loadgen: go
	@go build -o $@ ./tools/loadgen

loadgen loadgen-smoke loadgen-soak loadgen-costs: postgres build nats-server bin/loadgen

loadgen: ## Run a load scenario on a temporary cluster (SCENARIO, NAME of the reports, ARGS)
	@$(call run_scenario,$(SCENARIO),$(NAME))

loadgen-smoke: ## Run every type of simulated client for under a minute
	@$(call run_scenario,local-smoke,local-smoke) --replicas gateway=2

loadgen-soak: ## Hold a mixed load for 30 minutes and plot the resource usage (ARGS)
	@$(call run_scenario,soak,soak) --plots $(REPORTS)/soak

loadgen-costs: ## Measure the cost of connections, events, deliveries and queries (ARGS)
	@$(call run_scenario,unit-cost,idle)
	@$(call run_scenario,unit-cost,connections) --set population.humans=2100
	@$(call run_scenario,unit-cost,events) --set human.messages_per_hour=900
	@$(call run_scenario,unit-cost,deliveries) --set human.messages_per_hour=900 --set population.channels_per_member=100
	@$(call run_scenario,unit-cost,typing) --set human.typing_per_hour=900
	@$(call run_scenario,unit-cost,presence) --set human.presence_interval_secs=4
	@$(call run_scenario,unit-cost,queries) --set shape.history_messages_per_channel=100 --set agent.polls_per_hour=3600
	@$(call run_scenario,unit-cost,reconnects) --set 'shape={history_messages_per_channel=100,thread_roots_per_channel=1}' \
		--set 'population={channels_per_member=8,connect_rate_per_sec=5}' --set 'desktop={fraction=1,windows=2}' \
		--set human.mean_session_secs=40
	@for pair in idle:connections idle:events events:deliveries idle:typing idle:presence idle:queries idle:reconnects; do \
		echo "== $${pair#*:}"; \
		bin/loadgen compare $(REPORTS)/$${pair%:*}.json $(REPORTS)/$${pair#*:}.json; done

loadgen-image: ## Build the load generator's image (REGISTRY, TAG; ARGS=--push publishes it)
	@docker buildx build -f deploy/docker/Dockerfile --build-arg SERVICE=loadgen --build-arg PACKAGE=./tools/loadgen \
		-t $(REGISTRY:%=%/)apiary/loadgen:$(TAG) $(or $(ARGS),--load) .

# The S3 server for tests. It is not in tools/dev because of its many dependencies.
VERSITYGW := v1.8.0
versitygw: go
	@[ -e .bin/.versitygw-$(VERSITYGW) ] || { echo "building versitygw (first run only)" && GOWORK=off GOBIN=$(CURDIR)/.bin \
		go install github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW) && touch .bin/.versitygw-$(VERSITYGW); }

.PHONY: bench-workflow chaos-workflow
bench-workflow: postgres build nats-server ## Measure workflow latency and a burst of 2,000 runs (ARGS)
	@bin/chaos workflow --burst --runs 2000 $(ARGS)

chaos-workflow: postgres build nats-server ## Kill a replica every 2 s during 500 workflow runs, and check their effects (ARGS)
	@bin/chaos workflow $(ARGS)

.PHONY: bench-audit chaos-audit
bench-audit: postgres build nats-server ## Measure how fast the audit log is appended and verified (ARGS)
	@bin/bench audit $(ARGS)

chaos-audit: ## Kill, freeze and stop audit for over two minutes each, and verify its log (ARGS)
	@$(MAKE) chaos SECONDS=130 ONLY=kill-audit,pause-audit,stop-audit

CENTRIFUGO := v6.9.1
peers: go ## Build the comparison servers for bench-fanout into .bin/peers
	@mkdir -p .bin/peers
	@[ -e .bin/peers/khatru ] || echo "building khatru, rely and Centrifugo (once; several minutes)"
	@GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin/peers go -C tools/peers install ./khatru ./rely
	@[ -e .bin/peers/.centrifugo-$(CENTRIFUGO) ] || { GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin/peers \
		go install github.com/centrifugal/centrifugo/v6@$(CENTRIFUGO) && touch .bin/peers/.centrifugo-$(CENTRIFUGO); }

chaos: postgres build nats-server ## Inject faults under load and verify delivery (SECONDS per scenario, ONLY, ARGS)
	@bin/chaos --bin bin --nats-server .bin/nats-server --seconds $(SECONDS) --only '$(ONLY)' $(ARGS)

.PHONY: chaos-ha
chaos-ha: postgres build nats-server ## Verify NATS and Postgres failovers and a restore (needs pgbouncer; ONLY, ARGS)
	@bin/chaos --ha --bin bin --nats-server .bin/nats-server --gateways 2 --fanouts 2 --audits 1 --spares 0 --only '$(ONLY)' $(ARGS)

bench-go: postgres ## Run the Go benchmarks (BENCHTIME; ARGS=-short uses small data sets)
	@go run ./tools/pgtmp -- go test -vet=off -run '^$$' -bench . -benchtime=$(BENCHTIME) $(ARGS) \
		$$(grep -rl --include='*_test.go' '^func Benchmark' $(MODULES) | xargs -n1 dirname | sort -u | sed 's|^|./|')

fuzz-short: go ## Run every fuzz target for FUZZTIME
	@tools/setup/fuzz.sh $(FUZZTIME)

tools: $(TOOLS_STAMP) ## Build the pinned developer tools into .bin/

# Builds a single pinned tool, so that running and testing do not require building the linters.
define tool
	@[ -e $(TOOLS_STAMP) ] || [ -e .bin/.$@-$(TOOLS_SUM) ] || { mkdir -p .bin && echo "building the pinned $@ (once)" && \
		GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin go -C tools/dev install $(1) && touch .bin/.$@-$(TOOLS_SUM); }
endef
nats-server: go
	$(call tool,github.com/nats-io/nats-server/v2)
gotestsum: go
	$(call tool,gotest.tools/gotestsum)

$(TOOLS_STAMP): | go
	@mkdir -p .bin && rm -f .bin/.tools-*
	@echo "building the pinned developer tools (once; several minutes)"
	@GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin go -C tools/dev install tool
	@touch $@

chart-tools: $(CHART_STAMP) ## Build helm, helm-unittest and kubeconform into .bin/
$(CHART_STAMP): | go
	@mkdir -p .bin && rm -f .bin/.chart-tools-*
	@echo "building the pinned chart tools (once; several minutes)"
	@GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin go -C tools/dev/chart install tool
	@touch $@

chart-test: $(CHART_STAMP) ## Lint, render, validate and unit-test the Helm chart
	@tools/setup/chart-test.sh

chart-golden: $(CHART_STAMP) ## Update the chart's golden files, then test the chart
	@tools/setup/chart-test.sh --update

.PHONY: test-alerts k8s-e2e images release-check
test-alerts: postgres build nats-server ## Check dashboards and alerts under faults (needs root, prometheus and pgbouncer)
	@unshare --mount bin/chaos alerts

k8s-e2e: $(CHART_STAMP) ## Install, scale and upgrade the chart in the current kubectl context (REGISTRY, TAG, ARGS for Helm)
	@REGISTRY=$(REGISTRY) TAG=$(TAG) deploy/k8s/e2e.sh $(ARGS)

images: ## Build the container images (REGISTRY, TAG; ARGS=--push publishes them)
	@for s in $(SERVICES) apiary; do docker buildx build -f deploy/docker/Dockerfile --build-arg SERVICE=$$s \
		--build-arg VERSION=$(TAG) -t $(REGISTRY:%=%/)apiary/$$s:$(TAG) $(or $(ARGS),--load) .; done

release-check: ## Lint the release configuration (needs goreleaser and actionlint)
	@goreleaser check
	@actionlint

kube-schemas: go ## Regenerate the Kubernetes schemas used by chart-test
	@dir=$$(GOWORK=off GOFLAGS= go mod download -json k8s.io/kubernetes@$(KUBERNETES) | sed -n 's/^\t"Dir": "\(.*\)",*$$/\1/p') && rm -rf tools/kubeschema/schemas && \
		go run ./tools/kubeschema -swagger "$$dir/api/openapi-spec/swagger.json" -o tools/kubeschema/schemas ConfigMap CronJob Deployment HorizontalPodAutoscaler \
		Ingress Job NetworkPolicy PersistentVolumeClaim Pod PodDisruptionBudget Secret Service ServiceAccount StatefulSet

gen: $(TOOLS_STAMP) ## Regenerate protobuf code and reference pages
	@cd proto && rm -rf gen && buf generate
	@$(MAKE) doc

doc: build ## Regenerate the reference pages and the chart's README and schema
	@go run ./tools/gendoc --bin bin
	@go run ./tools/conformance/cmd/conformance list -o services/docs/reference/conformance-cases.md

fmt: $(TOOLS_STAMP) ## Format Go and protobuf
	@golangci-lint fmt $(foreach m,$(filter-out proto,$(MODULES)),./$(m)/...)
	@cd proto && buf format -w

proto-check: $(TOOLS_STAMP) ## Lint the protos and check for breaking changes since the last release
	@cd proto && buf format --diff --exit-code && buf lint
	@if tag=$$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null); then \
		cd proto && buf breaking --against "../.git#tag=$$tag,subdir=proto"; fi

lint: $(TOOLS_STAMP) proto-check lint-web ## Lint all modules (includes go vet)
	@golangci-lint run $(foreach m,$(MODULES),./$(m)/...)

tidy: ## Tidy every module and the workspace
	@go work sync
	@for m in $(MODULES); do (cd $$m && GOWORK=off go mod tidy); done

# go list -export compiles the packages without linking the commands.
check: ## Verify that each module is tidy and builds outside the workspace
	@for m in $(MODULES); do (cd $$m && GOWORK=off go list -export ./... >/dev/null); done
	@for m in $(MODULES); do (cd $$m && GOWORK=off go mod tidy -diff); done

clean: ## Remove build output
	@rm -rf bin coverage.out $(dir $(WEB_BUNDLE))

ci: ## Run the full CI pipeline
	@.ci/run
