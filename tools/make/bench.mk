# benchmarks

bench: build etcd ## run the benchmarks of holdfast bench
	@for what in $(WHAT); do echo "== holdfast bench $$what"; ./$(BINARY) bench $$what || exit 1; done

## WHAT="plan copy" runs only these.
WHAT ?= plan state apply write copy

bench-go: ## run the Go benchmarks of PKGS
	$(GO) test -tags $(TAGS) -run '^$$' -bench '$(BENCH)' -benchmem -count=$(COUNT) -timeout 30m $(PKGS)

## BENCH=regexp chooses the benchmarks. COUNT=n repeats them.
BENCH ?= .

# The benchmarks find etcd in PATH. Its version is in e2e/rival/go.mod.
etcd: ## build the etcd with which the benchmarks compare, as bin/rival/etcd
	$(GO) build -C e2e/rival -o $(CURDIR)/bin/rival/etcd go.etcd.io/etcd/server/v3

bench bench-etcd bench-sick-node: export PATH := $(CURDIR)/bin/rival:$(PATH)

bench-etcd: build etcd ## measure writes beside etcd, through the Go client of each
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) $(GO) test -C e2e/rival -run '^$$' -bench . -benchtime 5x -count=$(COUNT)

bench-sick-node: build etcd ## measure what one faulty node costs, beside etcd (root)
	$(GO) build -C examples/tenants -tags $(TAGS) -o $(CURDIR)/bin/tenants .
	HOLDFAST_BIN=$(abspath $(HOLDFAST)) HOLDFAST_TENANTS_BIN=$(abspath $(TENANTS)) HOLDFAST_SICK=$(FAULT) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=1 -timeout 0 -parallel $(AT_ONCE) -run '^TestSick$$/($(CELLS))'

## CELLS=regexp chooses rows, such as 3-leader-hung. AT_ONCE=2 run at once.
## FAULT=18s is how long each fault lasts.
## HOLDFAST=path and TENANTS=path are other builds of holdfast and the example.
CELLS    ?= .
AT_ONCE  ?= 2
FAULT    ?= 18s
HOLDFAST ?= $(BINARY)
TENANTS  ?= bin/tenants

bench-busy-machine: build ## count elections while processors and disk are busy (root)
	$(GO) build -C examples/tenants -tags $(TAGS) -o $(CURDIR)/bin/tenants .
	HOLDFAST_BIN=$(abspath $(HOLDFAST)) HOLDFAST_TENANTS_BIN=$(abspath $(TENANTS)) HOLDFAST_BUSY=$(BUSY) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=1 -timeout 0 -run '^TestBusy$$'

## BUSY=10m is how long they are busy.
BUSY ?= 10m

bench-size: build ## measure NODES=25 nodes that join, place chains, drain one and lose the leader
	$(if $(MEMORY),TMPDIR=$(MEMORY)) HOLDFAST_BIN=$(abspath $(or $(HOLDFAST_BIN),$(HOLDFAST))) HOLDFAST_NODES=$(or $(NODES),25) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 0 -run '^TestSize$$'

bench-scale: ## simulate 300 nodes with owners, and 150 with adapters
	$(QUICK) GOGC=200 HOLDFAST_NODES=$(or $(NODES),default) \
		$(GO) test -C internal/testing/scale -tags $(TAGS) -count=$(COUNT) -timeout 0 -v -run '^TestScale$$/$(RUN)'

## NODES=n is another size. RUN=owners or RUN=adapters runs only those.

bench-many-shards: ## measure what a shard of examples/shards costs among 100 and 1,000 (Linux)
	$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 0 -run '^$$' -bench 'ManyShards/$(BENCH)' -benchtime 1x

bench-handovers: ## count and time hand-overs in simulated pools of up to 10,000 workers
	$(GO) test -tags $(TAGS) ./internal/pools/leases -large -v -run 'RollingUpdate|ManyStart' -bench Leader -benchtime 300x

bench-proxy: build ## measure holdfast proxy beside ReverseProxy and nginx; needs wrk and nginx
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_MEASURE_PROXY=1 \
		$(GO) test -tags $(TAGS),e2e -count=$(COUNT) -v -run '^TestProxy(Rate|Uploads)$$' ./e2e

bench-ui: build ## measure the web page: weight, first sentence, 100 open pages, winding back
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_FIGURES=1 $(GO) test -C e2e/browser -tags browser -count=1 -timeout 10m -v -run '^(TestFigures|TestWinding)$$' .

# Short names, which the help does not list.
busy: bench-busy-machine
figures: bench-ui
gobench: bench-go
handovers: bench-handovers
rival: bench-etcd
sick: bench-sick-node
