# The commands that developers and CI run. `make` alone lists them.

GO       ?= go
TAGS     ?= hashicorpmetrics
PKGS     ?= ./...
# For make sim and make forecasts: SEED=7 repeats one run, SEEDS=n runs n new seeds. Without
# either, make sim runs the seeds of make sweep.
SEED     ?=
SEEDS    ?=
# The number of cases per property test, and the duration of each fuzz target.
CHECKS   ?= 2000
FUZZTIME ?= 10s
BENCH    ?= .
# The benchmarks that make bench runs.
WHAT     ?= plan state apply write copy
COUNT    ?= 1
# For make compat, make e2e and make runbooks: a regular expression for the tests to run.
RUN      ?= .
# For make linearizability and make tenants-faults: the duration of a run. For make linearizability: the number of
# runs per nemesis, and the kinds of nemesis. Without NODES, runs alternate between 3 and 5
# nodes. For make bench-size, NODES is the size of the cluster.
DURATION ?= 60s
RUNS     ?= 20
NEMESIS  ?= none kill stop netns mixed
NODES    ?=
# For make workers-rollout and make workers-outage: the worker processes, with ten chains each,
# and how long no server runs, also in make replicas-outage.
WORKERS  ?= 200
OUTAGE   ?= 2m
# For make workers-faults.
FAULTS   ?= 200
# For make bench-sick-node: a regular expression for rows such as 3-leader-hung, how long each fault lasts, how
# many rows run at once, and other builds of holdfast and of examples/tenants to measure.
CELLS    ?= .
FAULT    ?= 18s
AT_ONCE  ?= 2
BUSY     ?= 10m
HOLDFAST ?= $(BINARY)
TENANTS  ?= bin/tenants
# For make replicas and make replicas-rivals, where TENANTS is a number (20), and FAULTS is 100: the
# stores, the time after which a silent primary counts as dead, and a choice of faults.
STORE    ?= redis,postgres
LEASE    ?= 5s
KINDS    ?=
# With LOSSY=1, a machine that loses power also loses what it has not synced.
LOSSY    ?=
# The runs have a high priority, because a Redis that stalls for a lease is killed, and has lost its position.
given     = $(if $(filter file,$(origin $(1))),$(2),$($(1)))
REPLICAS  = $(GO) build -C e2e/replicas -o $(CURDIR)/bin/replicas . && \
	$(if $(MEMORY),TMPDIR=$(MEMORY)) nice -n -10 bin/replicas -root . -holdfast $(HOLDFAST) \
	-store $(STORE) -lease $(LEASE) -kinds '$(KINDS)' $(if $(LOSSY),-lossy)
# The Redis of make replicas-new-redis.
NEW_REDIS_VERSION := 8.8
NEW_REDIS_DIR     := $(CURDIR)/bin/redis-$(NEW_REDIS_VERSION)
NEW_REDIS         := $(NEW_REDIS_DIR)/bin/redis-server

VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
BINARY   := bin/holdfast
MODULE   := github.com/holdfast-cluster/holdfast

# The last commits of the feature levels 1, 2 and so on. make e2e builds only the releases.
# The data of the others is in e2e/testdata/olddata.
LEVELS   := a64941d92af28f9536fddf64ca23598de7edae0e b6b566128fe5c53b2d182c8b3e566b94c52c0e98 \
	2b53c68d5aa8e9a6b93010e91d0be2e946c4eaa1 82eb9e15b6252b6f0294fb72f2348276a5f174b9 \
	0a9424fa53d7ceb4f94b795db5253e004010da11 1173e33f5f9497b00dc53a7bf711f9a8b1ae33c9 \
	1baf355ce93c416ff09cef863cf5c69480443f13 09d06523dc6060401d73af65cce3e1bef74c6fc4 \
	8c00cbac05162f35bcded4a1c84c0e33d51ee1e2 a7c7e38b393dcc2db817cbff1212de84255f9d7a \
	b1c0e2f8992d4d3757c22ab36cb50a0f14ebdc7a ceac227dfd9bdb94a0da58ac3cb7ba77920726ed
OLD_BINS := $(LEVELS:%=$(BINARY)-%)
# The releases 0.1.0, 0.2.0 and 0.3.0. make compat checks that this tree keeps what they offered.
RELEASED := 0a9424fa53d7ceb4f94b795db5253e004010da11 b1c0e2f8992d4d3757c22ab36cb50a0f14ebdc7a \
	ceac227dfd9bdb94a0da58ac3cb7ba77920726ed

# Programs, tests and linters are compiled with the same flags, so that all share the build cache.
# Like a release, they have no information for debuggers, unless DEBUG=1. With few processors, the
# threads of a compiler only compete with the other compilers. Tests leave vet to make lint, because
# it would analyze all dependencies again.
PROCESSORS := $(shell nproc 2>/dev/null)
GCFLAGS    := $(if $(DEBUG),,-dwarf=false) $(if $(filter 1 2 3 4,$(PROCESSORS)),-c=1)
NO_DWARF   := $(if $(DEBUG),,-w)
# For code that hardly runs: it compiles in half the time.
NO_INLINE  := $(strip $(GCFLAGS) -l)
ifndef PLAIN_GOFLAGS
export PLAIN_GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath
endif
export CGO_ENABLED := 0
export GOFLAGS     := '-gcflags=all=$(strip $(GCFLAGS))' -ldflags=$(NO_DWARF) -vet=off $(PLAIN_GOFLAGS)

# CI installs what some targets need, when the first of them lacks a program.
DEBIAN   := chromium prometheus mmdebstrap systemd-container postgresql redis-server haproxy iproute2 python3-psycopg2 \
	curl jq nginx rclone python3-grpcio pgbouncer
needs     = command -v $(1) >/dev/null || [ -z "$$CI" ] || $(MAKE) --no-print-directory debian

# The tools have their own module, so that their dependencies are not ours. They are built into
# bin, because `go tool` ignores the flags above, and would compile the standard library again.
BUILD_TOOL = $(GO) build -C tools -buildvcs=false '-gcflags=github.com/...=$(NO_INLINE)' -o $(CURDIR)/bin/
# CI takes golangci-lint from conda-forge, because it takes minutes to compile.
GOLANGCI_VERSION := 2.12.2
GOLANGCI_DIR     := $(CURDIR)/bin/golangci-lint-$(GOLANGCI_VERSION)
# Its cache names files by their absolute paths, so checkouts cannot share one.
GOLANGCI          = GOGC=200 GOLANGCI_LINT_CACHE=$(GOLANGCI_DIR)/cache $(GOLANGCI_DIR)/bin/golangci-lint run ./...

# These packages cannot have data races: they start no goroutines.
SINGLE_THREADED := api api/server/internal/(openapi|outage|whatif) api/ui cluster/(pledge|voters) \
	cmd/holdfast/internal/(chainlist|loadfile|reference|scorefile|simulator) internal/(findings|reconcile) internal/pools/(leases|pace) \
	internal/replicas/(primaries|steps) internal/testing/(replicamodel|sim|sim/pools|sim/replicas|tidy) \
	internal/text/.* placement scheduler scheduler/scorer
RACE_PKGS = $(call slow_first,$(shell $(GO) list -tags $(TAGS) $(PKGS) | grep -Ev '^$(MODULE)/($(subst $() ,|,$(strip $(SINGLE_THREADED))))$$'))

# An empty package list would make `go test` test the root package.
some = $(or $(strip $(1)),$(error no package has such tests))

# Finds the packages whose tests contain a text. Test flags exist only in the packages whose
# tests define them.
tests_with = $(shell grep -rlF --include='*_test.go' '$(1)' . | xargs -r -n1 dirname | sort -u)

# `make test` and `make race` use a fixed seed for property tests, so that their results do
# not change. `make properties` uses new seeds. Commit the failures that it finds, as files in
# testdata/rapid: every later run tries them first.
PROP_SEED ?= 1
ALL_PKGS  = $(call slow_first,$(shell $(GO) list -tags $(TAGS) $(PKGS)))
# The longest tests start first, so that no processor is idle at the end.
SLOWEST   = $(MODULE)/testcluster $(MODULE)/cluster
slow_first = $(foreach pkg,$(SLOWEST),$(filter $(pkg),$(1))) $(filter-out $(SLOWEST),$(1))

# Nodes sync their files often, which is fast in memory, so tests use /dev/shm if it has
# room and can run programs. A high GOGC saves time, since tests have small heaps.
MEMORY   := $(shell test "$$(df --output=avail /dev/shm 2>/dev/null | tail -n 1)" -gt 4000000 2>/dev/null && \
	f=$$(mktemp -p /dev/shm) && { cp "$$(command -v env)" "$$f" && chmod +x "$$f" && "$$f" true && echo /dev/shm; rm -f "$$f"; } 2>/dev/null)
QUICK     = GOGC=400 $(if $(MEMORY),TMPDIR=$(MEMORY) GOTMPDIR=)

# The tests that match a pattern, as a regular expression; and the packages that try more in `make sweep`.
swept     = $(shell grep -rhoE --include='*_test.go' '^func Test[A-Za-z0-9]+|$(1)' . | \
	awk '/^func/ {name = $$2} !/^func/ {print "^" name "$$"}' | sort -u | paste -sd '|' -)
SWEPT_PKGS = $(sort $(call tests_with,testing/sweep") $(call tests_with,.Sweep(t)))

.DEFAULT_GOAL := help

# A target with ## and a text is listed by make help, under the last heading with ##@.
.PHONY: $(shell awk -F : '/^[a-z0-9-]+:/ {print $$1}' Makefile)

help:
	@echo "usage: make TARGET [VARIABLE=value]"
	@awk -F ':.*## ' '/^##@ / {printf "\n%s\n", substr($$0, 5)} \
		/^[a-z0-9-]+:.*## / {printf "  %-19s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Build

build: ## build bin/holdfast; DEBUG=1 keeps the information for debuggers
	@echo building $(BINARY)
	@$(GO) build -tags $(TAGS) -ldflags '$(NO_DWARF) -X main.version=$(VERSION)' -o $(BINARY) ./cmd/holdfast

dev: build ## build, then run a cluster of three on this machine
	@./$(BINARY) dev

release: ## build archives and Debian packages of VERSION in bin/release
	GOFLAGS="$$PLAIN_GOFLAGS" deploy/release.sh $(VERSION) bin/release

libraries: ## build the worker libraries in bin/libraries: a wheel and an npm package
	rm -rf bin/libraries && mkdir -p bin/libraries
	python3 worker/python/build_backend.py bin/libraries
	cp -R worker/node bin/libraries/source && cp LICENSE bin/libraries/source
	cd bin/libraries/source && npm ci --ignore-scripts --no-audit --no-fund --silent && npm pack --silent --pack-destination ..
	rm -rf bin/libraries/source

debian: ## install the Debian packages that the tests need (root)
	@[ "$$(dpkg-query -W -f '$${db:Status-Status}\n' $(DEBIAN) 2>&1 | sort -u)" = installed ] || { \
	apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $(DEBIAN) >/dev/null; }

clean: ## remove the files that building and testing create
	rm -rf bin coverage .dev

##@ Test and check

test: ## run the tests, without the long ones (make sweep has all)
	@RAPID_SEED=$(PROP_SEED) $(QUICK) $(GO) test -tags $(TAGS) -p 4 -timeout 10m $(call some,$(ALL_PKGS))
	$(QUICK) $(GO) test -tags $(TAGS),nextlevel '-gcflags=$(NO_INLINE)' -run NextLevel ./fsm

check: fmt-check lint tidy compat race-short sweep-short e2e alerts openapi-client browser ## run what CI runs, except try-package and replicas-short

# With -short, tests skip long parts that have no goroutines. By default, the race detector
# waits a second at the end of each package.
#
# -cpu 1: in Go 1.26, all timers of a synctest bubble share one context of the race detector. It
# crashes when two threads fire timers at once (https://go.dev/issue/78156). The detector looks
# for missing synchronization, so it also finds races on one thread.
RACE = RAPID_SEED=$(PROP_SEED) HOLDFAST_LONG=1 CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(QUICK) \
	$(GO) test -tags $(TAGS) -race -short -cpu 1 -p=2 -timeout 25m

race: ## run the tests of everything concurrent under the race detector
	@$(RACE) $(call some,$(RACE_PKGS))

# The detector slows a simulated cluster down eight times, and its tests mostly run the same goroutines.
# These cause random faults, or use a part that the others do not.
RACE_SAMPLE := Nemesis Failover RetryAcrossFailover AllRestart ContentSurvivesMinority \
	MaintenanceWhileContentIsSaved ReplicaDiffers StatusWithoutQuorum WatchSeesDeadHolder SessionContract \
	W[0-9].* R5HandOver Takeover ExternalRunner Bootstrap Join JoinNeedsGossipKey Leave LeaderKilled \
	LeaderPartitioned LinearizableRead Restore Recover Real.* Owners SickNode LogFailureEndsNode \
	HeartbeatFollowsDisk ServiceHangs BatchesShareEntries \
	ContentThroughAnyNode TwoWriters HolderDiesMidway GracefulStop Kill FinishesWrites ConnectionLimit \
	ConnectionsOfWorkers SecuredPorts RoleChange OnlyTheOwnerWrites YieldBeforeAPICloses StopWithHangingPart
RACE_SAMPLED = $(SLOWEST) $(MODULE)/agent

# These take minutes under the detector, and their own code is mostly sequential.
RACE_LATER := $(MODULE)/fsm $(MODULE)/cmd/holdfast $(MODULE)/cmd/holdfast/internal/backup \
	$(MODULE)/cluster/logstore $(MODULE)/holder/filestore/internal/kvfile

race-short: ## the same, with only a sample of the slowest packages
	@$(RACE) -run '^Test($(subst $() ,|,$(RACE_SAMPLE)))$$' $(RACE_SAMPLED)
	@$(RACE) $(call some,$(filter-out $(RACE_SAMPLED) $(RACE_LATER),$(RACE_PKGS)))

SWEEP = $(QUICK) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 30m $(call some,$(filter-out $(EXCEPT),$(SWEPT_PKGS)))

sweep: ## run the long tests, and more random seeds; EXCEPT=./dir leaves out a package
	@HOLDFAST_SWEEP=1 $(SWEEP) -run '$(call swept,sweep\.[A-Z]|\.Sweep.t)'

sweep-short: ## the same, with only the tests that make test leaves out, and few seeds
	@HOLDFAST_SWEEP=short $(SWEEP) -run '$(call swept,sweep\.Long|sweep\.Only)'

lint: linters ## run the linters for Go, Python and TypeScript, and check line widths
	tools/scripts/width.sh
	tools/scripts/check.sh
	$(GOLANGCI)
	cd tools && $(GOLANGCI)
	cd e2e/rival && $(GOLANGCI)
	cd e2e/replicas && $(GOLANGCI)
	$(GO) build -C examples/embed -tags $(TAGS) -o /dev/null .
	bin/crossvet -os linux -C examples/tenants -tags $(TAGS) .
	bin/crossvet -os linux -C examples/rooms .
	bin/crossvet -os linux -C e2e/browser -tags browser .
	bin/crossvet -os darwin -tags $(TAGS),e2e ./...

linters: $(GOLANGCI_DIR)/bin/golangci-lint
	$(BUILD_TOOL) ./crossvet

$(GOLANGCI_DIR)/bin/golangci-lint:
ifdef CI
	micromamba create -q -y -p $(GOLANGCI_DIR) -c conda-forge golangci-lint=$(GOLANGCI_VERSION)
else
	GOBIN=$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)
endif

gofumpt:
	@$(BUILD_TOOL) mvdan.cc/gofumpt

bin/strictgo: $(wildcard tools/strictgo/*)
	$(GO) build -C tools -o $(CURDIR)/$@ ./strictgo

fmt-check: gofumpt ## list the Go files that are not formatted
	@bad=$$(bin/gofumpt -modpath $(MODULE) -l .) || exit 1; \
	if [ -n "$$bad" ]; then echo "not formatted (make fmt):"; echo "$$bad"; exit 1; fi

tidy: ## check what no linter can: pure packages, links and names in the docs
	$(GO) test -tags $(TAGS) -count=1 ./internal/testing/tidy

compat: ## check that no name, flag, route, field or metric of a release changed
	HOLDFAST_RELEASED='$(RELEASED)' $(QUICK) $(GO) test -C tools -count=1 -timeout 20m -run '$(RUN)' ./...

##@ Search for bugs (SEED=n repeats a simulation)

sim: ## simulate clusters with faults; SEEDS=n tries n new histories
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 12h -v -run 'Sim$$' ./internal/testing/sim

sim-pools: ## simulate pools of workers with faults for DAYS=10 days
	HOLDFAST_SEED=$(SEED) HOLDFAST_DAYS=$(or $(DAYS),10) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run SimPools ./internal/testing/sim/pools

sim-overload: ## simulate pools with more workers than the servers can carry
	HOLDFAST_SWEEP=1 $(GO) test -tags $(TAGS) -count=1 -timeout 1h -v -run 'Overload|BelowCapacity' ./internal/testing/sim/pools

sim-replicas: ## simulate chains with acks with faults; SEEDS=n tries n new histories
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run SimReplicas ./internal/testing/sim/replicas

model-check: ## check the model of chains with acks for DURATION, in larger worlds
	GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run 'Schedules|EveryState' ./internal/testing/replicamodel -long $(DURATION)

forecasts: ## compare plan and can-stop with what happens in SEEDS=200 new clusters
	HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(or $(SEEDS),200) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 2h -v -run ForecastsComeTrue ./testcluster

properties: ## try each property CHECKS times (default 2000), with new seeds
	$(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 30m $(call some,$(call tests_with,pgregory.net/rapid)) -rapid.checks=$(CHECKS)

fuzz: ## run each fuzz target for FUZZTIME (default 10s)
	@set -e; for pkg in $(call tests_with,*testing.F); do \
		for target in $$($(GO) test -tags $(TAGS) -list '^Fuzz' $$pkg | grep '^Fuzz'); do \
			echo "$$pkg $$target"; \
			$(GO) test -tags $(TAGS) -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

##@ Test real processes

e2e: build builds libraries ## test the built binary with real processes, sockets and kills; RUN=regexp
	@$(call needs,pg_createcluster)
	@$(call needs,redis-server)
	@$(call needs,rclone)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_NEXT_BIN=$(CURDIR)/$(BINARY)-next \
		HOLDFAST_OLD_BINS=$(subst $() ,:,$(abspath $(OLD_BINS))) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 30m -run '$(RUN)' ./e2e/...
	$(GO) test -C examples/tenants -tags $(TAGS) -run '$(RUN)' .
	$(GO) test -tags $(TAGS),e2e -count=1 -timeout 10m -run '$(RUN)' ./cmd/holdfast/internal/adapter/*/

e2e-unreleased: $(OLD_BINS) ## upgrade from unreleased levels, and write their missing test data
	HOLDFAST_UNRELEASED=1 $(MAKE) e2e RUN='OldData|UpgradeFromLevel'

builds: $(RELEASED:%=$(BINARY)-%) ## build the programs of the releases, and of the next feature level
	$(GO) build -tags $(TAGS),nextlevel -o $(BINARY)-next ./cmd/holdfast

$(OLD_BINS): $(BINARY)-%:
	@git cat-file -e '$*^{commit}' || { echo "the upgrade tests need commit $*; in a shallow clone, run git fetch --unshallow"; exit 1; }
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	git archive -o "$$dir/source.tar" $* && tar -xf "$$dir/source.tar" -C "$$dir" && \
	$(GO) build -C "$$dir" -tags $(TAGS) -buildvcs=false -o $(CURDIR)/$@ ./cmd/holdfast

linearizability: build ## check for stale reads and lost writes: RUNS of DURATION per NEMESIS
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_LINEAR=$(DURATION) HOLDFAST_LINEAR_RUNS=$(RUNS) HOLDFAST_LINEAR_NEMESIS="$(NEMESIS)" \
		HOLDFAST_LINEAR_NODES=$(NODES) HOLDFAST_LINEAR_SEED=$(SEED) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestLinear$$' ./e2e

tenants-faults: build ## run examples/tenants with random faults for DURATION
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_TENANTS=$(DURATION) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestTenantsExample$$' ./e2e

tenants-restore: build ## restart examples/tenants at shuffled addresses, then wipe and restore it
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_SHUFFLES=10 $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestTenantsDisaster$$' ./e2e

workers-faults: build ## cause FAULTS faults among servers and workers; count double owners (root)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_FAULTS=$(FAULTS) HOLDFAST_SEED=$(SEED) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestWorkersUnderFaults$$' ./e2e

workers-rollout: build ## replace WORKERS workers twice, under requests through holdfast proxy
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_WORKERS=$(WORKERS) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestRollout$$' ./e2e

workers-sites: build ## replace all workers under requests to a stock server for each of TENANTS
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_TENANTS=$(call given,TENANTS,200) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestStockServers$$' ./e2e

workers-outage: build ## kill all servers for OUTAGE, under requests through holdfast proxy
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_WORKERS=$(WORKERS) HOLDFAST_OUTAGE=$(OUTAGE) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestOutage$$' ./e2e

replicas: build ## cause FAULTS faults among Redis and PostgreSQL; count lost writes (root)
	$(REPLICAS) -tenants $(call given,TENANTS,20) -faults $(call given,FAULTS,100) -seed $(or $(SEED),0)

replicas-rivals: build ## the same, side by side with Sentinel and Patroni (root)
	$(REPLICAS) -tenants $(call given,TENANTS,20) -faults $(call given,FAULTS,100) -seed $(or $(SEED),0) -rivals

replicas-outage: build ## write through HAProxy while no server and one replica run for OUTAGE (root)
	$(REPLICAS) -outage $(OUTAGE)

replicas-retries: build ioredis ## run the manual's code for clients through FAULTS=10 partitions (root)
	$(REPLICAS) -faults 0 -retries $(call given,FAULTS,10)
	@$(if $(findstring redis,$(STORE)),$(MAKE) --no-print-directory replicas-new-redis)

# Debian's Redis is older than 7.2, which has changed WAIT.
replicas-new-redis: build ioredis ## the same, only with a current Redis from conda-forge (root)
ifeq ($(wildcard $(NEW_REDIS))$(shell command -v micromamba),)
	@echo "replicas-new-redis: skipped, because micromamba is missing, which installs Redis $(NEW_REDIS_VERSION)"
else
	[ -x $(NEW_REDIS) ] || micromamba create -q -y -p $(NEW_REDIS_DIR) -c conda-forge redis-server=$(NEW_REDIS_VERSION)
	export REDIS_SERVER=$(NEW_REDIS) && $(REPLICAS) -store redis -faults 0 -retries $(call given,FAULTS,10)
endif

ioredis:
	@mkdir -p bin/ioredis && cp e2e/replicas/ioredis/package*.json bin/ioredis
	cd bin/ioredis && npm ci --ignore-scripts --no-audit --no-fund --silent

replicas-change: build ## change from the Python adapters to the built-in ones, under writes (root)
	mkdir -p bin/python-adapters
	git archive $(word 2,$(RELEASED)) examples/postgres examples/redis | tar -x -C bin/python-adapters
	$(REPLICAS) -tenants $(call given,TENANTS,20) -faults $(call given,FAULTS,4) -python $(CURDIR)/bin/python-adapters

replicas-short: build ioredis ## cause ten of these faults; try the examples with HAProxy (root)
	@$(call needs,haproxy)
	@$(call needs,pgbouncer)
	$(GO) test -C e2e/replicas .
	$(REPLICAS) -lease 3s -tenants 3 -faults 10 -seed $(or $(SEED),1) -examples -retries 2
	@$(MAKE) --no-print-directory replicas-new-redis LEASE=3s FAULTS=1

runbooks: build ## follow each runbook while clients write; RUN=regexp
	@$(call needs,pg_createcluster)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_RUNBOOKS=1 \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 1h -run '^TestRunbooks$$/($(RUN))'

browser: build ## test the web page in Chromium; PICTURES=dir keeps pictures of it
	@$(call needs,chromium)
	@$(call needs,redis-server)
	@mkdir -p $(or $(PICTURES),bin)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_PICTURES=$(abspath $(PICTURES)) $(GO) test -C e2e/browser -tags browser -count=1 -timeout 15m .

alerts: build ## check the alert rules with promtool, and with a real Prometheus
	@$(call needs,promtool)
	@if command -v promtool >/dev/null; then \
		(cd deploy/prometheus && promtool check rules alerts.yaml && promtool test rules alerts_test.yaml) && \
		HOLDFAST_ALERTS=1 HOLDFAST_BIN=$(CURDIR)/$(BINARY) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 5m -run '^TestAlerts$$' ./e2e; \
	else echo "alerts: promtool is not installed; Debian has it in the package prometheus"; fi

openapi-client: build ## validate the OpenAPI document, and try a generated client; needs npm
	@mkdir -p bin/generator && cp e2e/testdata/generator/package*.json bin/generator
	cd bin/generator && npm ci --ignore-scripts --no-audit --no-fund --silent
	HOLDFAST_NODE_MODULES=$(CURDIR)/bin/generator/node_modules HOLDFAST_BIN=$(CURDIR)/$(BINARY) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 5m -v -run '^TestGeneratedClient$$' ./e2e

try-package: ## build the Debian package, and try it on a bare system (root)
	@$(call needs,systemd-nspawn)
	deploy/release.sh 0.0.1 bin/packages linux/$(shell $(GO) env GOARCH)
	$(QUICK) deploy/deb/try.sh bin/packages/*.deb

##@ Measure

bench: build etcd ## run the benchmarks of holdfast bench; WHAT="plan copy" runs only these
	@for what in $(WHAT); do echo "== holdfast bench $$what"; ./$(BINARY) bench $$what || exit 1; done

bench-go: ## run the Go benchmarks; BENCH=regexp, PKGS=./fsm/...
	$(GO) test -tags $(TAGS) -run '^$$' -bench '$(BENCH)' -benchmem -count=$(COUNT) -timeout 30m $(PKGS)

# The benchmarks find etcd in PATH. Its version is in e2e/rival/go.mod.
etcd: ## build the etcd with which the benchmarks compare, as bin/rival/etcd
	$(GO) build -C e2e/rival -o $(CURDIR)/bin/rival/etcd go.etcd.io/etcd/server/v3

bench bench-etcd bench-sick-node: export PATH := $(CURDIR)/bin/rival:$(PATH)

bench-etcd: build etcd ## measure writes beside etcd, through the Go client of each
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) $(GO) test -C e2e/rival -run '^$$' -bench . -benchtime 5x -count=$(COUNT)

bench-sick-node: build etcd ## measure what one faulty node costs, beside etcd; CELLS=regexp (root)
	$(GO) build -C examples/tenants -tags $(TAGS) -o $(CURDIR)/bin/tenants .
	HOLDFAST_BIN=$(abspath $(HOLDFAST)) HOLDFAST_TENANTS_BIN=$(abspath $(TENANTS)) HOLDFAST_SICK=$(FAULT) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=1 -timeout 0 -parallel $(AT_ONCE) -run '^TestSick$$/($(CELLS))'

bench-busy-machine: build ## count elections while processors and disk are busy for BUSY=10m (root)
	$(GO) build -C examples/tenants -tags $(TAGS) -o $(CURDIR)/bin/tenants .
	HOLDFAST_BIN=$(abspath $(HOLDFAST)) HOLDFAST_TENANTS_BIN=$(abspath $(TENANTS)) HOLDFAST_BUSY=$(BUSY) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=1 -timeout 0 -run '^TestBusy$$'

bench-size: build ## measure NODES=25 nodes that join, place chains, drain one and lose the leader
	$(if $(MEMORY),TMPDIR=$(MEMORY)) HOLDFAST_BIN=$(abspath $(or $(HOLDFAST_BIN),$(HOLDFAST))) HOLDFAST_NODES=$(or $(NODES),25) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 0 -run '^TestSize$$'

bench-handovers: ## count and time hand-overs in simulated pools of up to 10,000 workers
	$(GO) test -tags $(TAGS) ./internal/pools/leases -large -v -run 'RollingUpdate|ManyStart' -bench Leader -benchtime 300x

bench-proxy: build ## measure holdfast proxy beside ReverseProxy and nginx; needs wrk and nginx
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_MEASURE_PROXY=1 \
		$(GO) test -tags $(TAGS),e2e -count=$(COUNT) -v -run '^TestProxy(Rate|Uploads)$$' ./e2e

bench-ui: build ## measure the web page: weight, first sentence, 100 open pages, winding back
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_FIGURES=1 $(GO) test -C e2e/browser -tags browser -count=1 -timeout 10m -v -run '^(TestFigures|TestWinding)$$' .

##@ Rewrite files

fmt: gofumpt ## format all Go files
	bin/gofumpt -modpath $(MODULE) -w .

golden: ## rewrite the golden files; read the diff before you commit it
	@set -e; for pkg in $(call tests_with,"update"); do \
		$(GO) test -tags $(TAGS) -count=1 $$pkg -update; \
	done
	@set -e; for pkg in $(call tests_with,cockroachdb/datadriven); do \
		$(GO) test -tags $(TAGS) -count=1 $$pkg -rewrite; \
	done
	@git --no-pager diff --stat

reference: ## write docs/reference anew from the code; make test fails if it is outdated
	$(GO) test -tags $(TAGS) -count=1 -run '^Test(Reference|MetricsPage)$$' \
		./cmd/holdfast ./agent ./internal/findings -update

ui: ## build the web page of api/ui from its sources
	$(GO) test -count=1 -run '^TestBuilt$$' ./api/ui -update

pictures: ## take pictures of the web page in bin/pictures; renew that of the docs
	@$(MAKE) --no-print-directory browser PICTURES=bin/pictures
	cp bin/pictures/killed-1280-light.png docs/page.png

# Short names, which make help does not list.
busy: bench-busy-machine
client: openapi-client
disaster: tenants-restore
figures: bench-ui
gobench: bench-go
handovers: bench-handovers
linear: linearizability
model: model-check
outage: workers-outage
packages: try-package
prop: properties
rival: bench-etcd
rollout: workers-rollout
sick: bench-sick-node
tenants: tenants-faults
workers: workers-faults
