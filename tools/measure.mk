# Benchmarks, chaos suites and load scenarios. The root Makefile includes this file.
#
# "make bench NAME=compare" runs the rule bench/compare, and likewise for chaos and loadgen. The
# comment after a rule is what "make bench NAME=help" prints.

##@ Measure (NAME=help lists the names)
.PHONY: bench chaos loadgen peers

bench: bench/$(or $(NAME),help) ## Run a benchmark (NAME, ARGS)
chaos: chaos/$(or $(NAME),delivery) ## Inject faults under load and verify the guarantees (NAME, ARGS)
loadgen: loadgen/$(or $(NAME),smoke) ## Run a load scenario on a temporary cluster (NAME, ARGS)

list_names = sed -nE 's/^$(@D)\/([a-z-]+):.* \#: (.*)/  \1~\2/p' tools/measure.mk | tr '~' '\t' | expand -t 16

bench/help chaos/help:
	@$(list_names)

bench/% chaos/%: FORCE
	@echo "make $(@D) has no NAME=$*; choose one of:" >&2
	@$(list_names) >&2
	@exit 2

SECONDS   ?= 60
BENCHTIME ?= 1x

# The arguments are a commit or a directory of its binaries, and the programs to put in bin/base.
build_base = mkdir -p bin/base && if [ -d '$(1)' ]; then cp $(addprefix '$(1)'/,$(2)) bin/base/; else \
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && git archive '$(1)' | tar -x -C "$$dir" && \
	go -C "$$dir" build -o $(CURDIR)/bin/base/ $(foreach s,$(2),./services/$(s)/cmd/$(s)); fi

bench/compare: servers bin/bench peers #: Writes, queries and deliveries beside khatru and Centrifugo (BASE adds another commit)
	@$(if $(BASE),$(call build_base,$(BASE),apiary))
	@taskset --cpu-list 1 bin/bench compare $(if $(BASE),-base bin/base/apiary) $(ARGS)

bench/counts: bin/apiary bin/bench #: SQL statements and stored bytes of this build, in three minutes
	@bin/bench compare -only new -workloads statements,storage -large 50000 -cpu -1 $(ARGS)

bench/company: go web servers bin/bench #: Everyday operations with 100 members and with 10,000 (ARGS=-reduced, or -data DIR)
	@chromium=$$(tools/setup/web.sh chromium) && CHROMIUM=$$chromium bin/bench company $(ARGS)

bench/history: bin/apiary bin/bench #: Everyday reads in a company's first month and third year (ARGS=-reduced, or -data DIR; FROM upgrades a commit's data)
	@$(if $(FROM),$(call build_base,$(FROM),apiary))
	@bin/bench history $(if $(FROM),-from bin/base) $(ARGS)

bench/cost: servers bin/bench #: What a person online costs (BASE is a commit, or a directory of binaries, to run at the same time)
	@$(if $(BASE),$(call build_base,$(BASE),$(SERVICES) apiary))
	@bin/bench cost $(if $(BASE),-base bin/base) $(ARGS)

bench/features: bin/apiary bin/bench #: Git, workflows, groups, files, bulk work and the CLI, each beside a baseline (needs Linux and pg_restore; ONLY, ARGS=-reduced)
	@bin/bench features -only '$(ONLY)' $(ARGS)

bench/mattermost: bin/apiary bin/bench #: A person's day beside a running Mattermost (ARGS='-url URL -pid PID -database URL')
	@bin/bench mattermost $(ARGS)

bench/scaleout: servers bin/bench #: One company on 1, 2 and 4 replicas of every service
	@bin/bench scaleout $(ARGS)

bench/spread: servers bin/bench #: The highest delivery rate on 1, 2 and 4 fanout replicas, for one community and for many (needs root)
	@bin/bench spread $(ARGS)

bench/overload: go web servers bin/chaos #: Exhaust the CPU with typing, kill a gateway, and offer four times the capacity (needs root and haproxy; ONLY=starved)
	@chromium=$$(tools/setup/web.sh chromium) && CHROMIUM=$$chromium bin/chaos overload --only '$(ONLY)' $(ARGS)

bench/bottlenecks: servers bin/chaos #: Whether monitoring names each part when it is starved of CPU time (needs root and prometheus)
	@bin/chaos bottlenecks

bench/go: go #: The Go benchmarks (BENCHTIME; ARGS=-short uses small data sets)
	@go run ./tools/pgtmp -- go test -vet=off -run '^$$' -bench . -benchtime=$(BENCHTIME) $(ARGS) \
		$$(grep -rl --include='*_test.go' '^func Benchmark' $(MODULES) | xargs -n1 dirname | sort -u | sed 's|^|./|')

chaos/delivery: servers bin/chaos #: The default: kill, freeze and partition each process (SECONDS per scenario, ONLY)
	@bin/chaos --bin bin --nats-server .bin/nats-server --seconds $(SECONDS) --only '$(ONLY)' $(ARGS)

chaos/ha: servers bin/chaos #: Failovers, a restore and a frozen writer (needs pgbouncer; ONLY)
	@bin/chaos --ha --bin bin --nats-server .bin/nats-server --gateways 2 --fanouts 2 --audits 1 --spares 0 --only '$(ONLY)' $(ARGS)

chaos/stalls: servers bin/chaos versitygw #: Freeze each dependency and fill the disk (needs root and pgbouncer; ONLY)
	@unshare --mount bin/chaos stalls --only '$(ONLY)'

chaos/proxies: go web servers bin/chaos $(CHART_STAMP) #: Hold 3,000 WebSockets through each published proxy configuration (needs root, nginx, haproxy, caddy and envoy)
	@bin/chaos proxies $(ARGS)

chaos/move: servers bin/chaos #: Move a busy community between two clusters, and kill the move at each stage
	@bin/chaos move $(ARGS)

chaos/upgrade: servers bin/chaos #: Migrate, mix two builds, roll back and upgrade under load (FROM, SECONDS)
	@$(call build_base,$(or $(FROM),$(error FROM is required; example: make chaos NAME=upgrade FROM=HEAD~1)),$(SERVICES) apiary)
	@bin/chaos --from bin/base --bin bin --nats-server .bin/nats-server --gateways 2 --fanouts 2 --spares 0 --seconds $(SECONDS) $(ARGS)

chaos/tenants: servers bin/chaos #: Abuse each feature while bystanders use them all (needs Linux; ONLY)
	@bin/chaos tenants --only '$(ONLY)' $(ARGS)

chaos/hostile: bin/apiary bin/chaos #: Send malformed frames, floods and a 1 GiB file while bystanders chat (needs Linux; ONLY)
	@bin/chaos hostile --only '$(ONLY)' $(ARGS)

chaos/import: bin/apiary bin/chaos #: Kill and resume an import of events and one of a Slack export (needs Linux)
	@bin/chaos import $(ARGS)

chaos/agents: bin/apiary bin/chaos #: Fixes by four real programs, five toolchains, and attacks on credentials and the container (needs Linux, Docker or Podman, gitea, python3 and curl; ENGINE, ONLY)
	@$(MAKE) -s agent-image REGISTRY= TAG=dev ARGS=
	@CGO_ENABLED=0 go build -o bin/ ./tools/examples/shellagent
	@cp tools/chaos/internal/agentload/Dockerfile bin/ && printf '*\n!shellagent\n' >bin/.dockerignore
	@$(ENGINE) build -t apiary/agent-toolchains:dev bin
	@bin/chaos agents --sandbox $(ENGINE) --only '$(ONLY)' $(ARGS)

chaos/workflow: servers bin/chaos #: Kill a replica every 2 s during 500 workflow runs
	@bin/chaos workflow $(ARGS)

chaos/notify: servers bin/chaos #: Kill replicas and remove members during 1,000 mentions
	@bin/chaos notify $(ARGS)

chaos/huddle: servers bin/chaos #: Kill gateways and remove members in a huddle of 25 (SECONDS)
	@bin/chaos huddle --seconds $(SECONDS) $(ARGS)

chaos/audit: FORCE #: Kill, freeze and stop audit for over two minutes each
	@$(MAKE) chaos/delivery SECONDS=130 ONLY=kill-audit,pause-audit,stop-audit

chaos/alerts: servers bin/chaos #: Dashboards and alerts under faults (needs root, prometheus, its blackbox exporter, haproxy and pgbouncer; ONLY)
	@unshare --mount bin/chaos alerts --only '$(ONLY)'

SCENARIOS := tools/loadgen/scenarios
REPORTS   := .data/loadgen
LOADGEN   := servers bin/loadgen
# The arguments are the scenario and the name of its reports.
run_scenario = mkdir -p $(REPORTS) && bin/loadgen local $(SCENARIOS)/$(1).toml \
	--report $(REPORTS)/$(2).json --html $(REPORTS)/$(2).html $(ARGS)

loadgen/help:
	@$(list_names)
	@echo "or the name of a file in $(SCENARIOS):" $(basename $(notdir $(wildcard $(SCENARIOS)/*.toml)))

loadgen/%: $(SCENARIOS)/%.toml $(LOADGEN)
	@$(call run_scenario,$*,$(or $(REPORT),$*))

loadgen/%: FORCE
	@echo "make loadgen has no NAME=$*; choose one of:" >&2
	@$(MAKE) loadgen/help >&2
	@exit 2

loadgen/smoke: $(LOADGEN) #: The default: every type of simulated client for under a minute
	@$(call run_scenario,local-smoke,local-smoke) --replicas gateway=2

loadgen/online: $(LOADGEN) #: How many people can be online: rises in steps, and reports the last step that held
	@$(call run_scenario,online,online) --replicas gateway=2

loadgen/announcement: $(LOADGEN) #: 800 of 1,000 people open one @channel message within 10 s, and 200 react
	@$(call run_scenario,announcement,announcement) --replicas gateway=2

loadgen/morning: $(LOADGEN) #: 1,000 web apps start within 10 s (ARGS='--set target.one_address=true' for an office)
	@$(call run_scenario,morning,morning) --replicas gateway=2

loadgen/soak: $(LOADGEN) #: A mixed load for 30 minutes, with plots of the resource usage
	@$(call run_scenario,soak,soak) --plots $(REPORTS)/soak

peers: go
	@GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin/peers go -C tools/peers install ./khatru
	@GOWORK=off GOFLAGS=-buildvcs=false GOBIN=$(CURDIR)/.bin/peers go -C tools/peers/centrifugo install tool
