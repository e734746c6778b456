# long runs with real processes and random faults

linearizability: build ## check for stale reads and lost writes: RUNS of DURATION per NEMESIS
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_LINEAR=$(DURATION) HOLDFAST_LINEAR_RUNS=$(RUNS) HOLDFAST_LINEAR_NEMESIS="$(NEMESIS)" \
		HOLDFAST_LINEAR_NODES=$(NODES) HOLDFAST_LINEAR_SEED=$(SEED) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestLinear$$' ./e2e

## DURATION=60s is the time of a run, also in tenants-faults and model-check.
## RUNS=20 is the number of runs for each NEMESIS="none kill stop netns mixed".
## NODES=n is the size of the cluster. By default, 3 and 5 take turns.
DURATION ?= 60s
RUNS     ?= 20
NEMESIS  ?= none kill stop netns mixed
NODES    ?=

tenants-faults: build ## run examples/tenants with random faults for DURATION
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_TENANTS=$(DURATION) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestTenantsExample$$' ./e2e

tenants-restore: build ## restart examples/tenants at shuffled addresses, then wipe and restore it
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_SHUFFLES=10 $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestTenantsDisaster$$' ./e2e

workers-faults: build ## cause FAULTS faults among servers and workers; count double owners (root)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_FAULTS=$(FAULTS) HOLDFAST_SEED=$(SEED) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestWorkersUnderFaults$$' ./e2e

## FAULTS=200 is the number of faults. SEED=n repeats their order.
FAULTS ?= 200

workers-rollout: build ## replace WORKERS workers twice, under requests through holdfast proxy
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_WORKERS=$(WORKERS) $(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestRollout$$' ./e2e

## WORKERS=200 is the number of worker processes. Each has ten chains.
WORKERS ?= 200

# $(call given,NAME,default) returns the value that the user gave to a variable, or else the default.
# Targets use it if their default is not that of the variable.
given = $(if $(filter file,$(origin $(1))),$(2),$($(1)))

workers-sites: build ## replace all workers under requests to a stock server for each of TENANTS
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_TENANTS=$(call given,TENANTS,200) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestStockServers$$' ./e2e

## TENANTS=200 is the number of tenants.

workers-outage: build ## kill all servers for OUTAGE, under requests through holdfast proxy
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_WORKERS=$(WORKERS) HOLDFAST_OUTAGE=$(OUTAGE) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout 0 -v -run '^TestOutage$$' ./e2e

## OUTAGE=2m is how long no server runs, also in make replicas-outage.
OUTAGE ?= 2m

# The runs have a high priority, because a Redis that stalls for a lease is killed, and has lost its position.
REPLICAS = $(GO) build -C e2e/replicas -o $(CURDIR)/bin/replicas . && \
	$(if $(MEMORY),TMPDIR=$(MEMORY)) nice -n -10 bin/replicas -root . -holdfast $(HOLDFAST) \
	-store $(STORE) -lease $(LEASE) -kinds '$(KINDS)' $(if $(LOSSY),-lossy)

replicas: build ## cause FAULTS faults among Redis and PostgreSQL; count lost writes (root)
	$(REPLICAS) -tenants $(call given,TENANTS,20) -faults $(call given,FAULTS,100) -seed $(or $(SEED),0)

## TENANTS=20 is the number of tenants for each STORE=redis,postgres.
## FAULTS=100 is the number of faults. SEED=n repeats their order, not timing.
## KINDS=pause,drain chooses among the faults of e2e/replicas/faults.go.
## LEASE=5s is the time after which a silent primary counts as dead.
## LOSSY=1 makes a power-off lose what was not synced. It needs loop devices.
STORE ?= redis,postgres
KINDS ?=
LEASE ?= 5s
LOSSY ?=

replicas-rivals: build ## the same, side by side with Sentinel and Patroni (root)
	$(REPLICAS) -tenants $(call given,TENANTS,20) -faults $(call given,FAULTS,100) -seed $(or $(SEED),0) -rivals

replicas-outage: build ## write through HAProxy while no server and one replica run for OUTAGE (root)
	$(REPLICAS) -outage $(OUTAGE)

replicas-retries: build ioredis ## run the manual's code for clients through FAULTS=10 partitions (root)
	$(REPLICAS) -faults 0 -retries $(call given,FAULTS,10)
	@$(if $(findstring redis,$(STORE)),$(MAKE) --no-print-directory replicas-new-redis)

# The Redis of make replicas-new-redis.
NEW_REDIS_VERSION := 8.8
NEW_REDIS_DIR     := $(CURDIR)/bin/redis-$(NEW_REDIS_VERSION)
NEW_REDIS         := $(NEW_REDIS_DIR)/bin/redis-server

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

# Short names, which the help does not list.
disaster: tenants-restore
linear: linearizability
outage: workers-outage
rollout: workers-rollout
tenants: tenants-faults
workers: workers-faults
