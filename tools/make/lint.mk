# linters, formatting and compatibility

check: test fmt-check ui-check lint compat modules race-short sweep-short sim-shards ordinary e2e alerts openapi-client browser ## run what CI runs, except its lane "system"

# The tools have their own module, so that their dependencies are not ours. They are built into
# bin, because `go tool` ignores the flags above, and would compile the standard library again.
BUILD_TOOL = $(QUICK) $(GO) build -C tools -buildvcs=false '-gcflags=github.com/...=$(NO_INLINE)' -o $(CURDIR)/bin/
# golangci-lint is compiled here, because it refuses code for a newer Go than the one that built it.
GOLANGCI_VERSION := 2.16.0
GOLANGCI_DIR     := $(CURDIR)/bin/golangci-lint-$(GOLANGCI_VERSION)
# Its cache names files by their absolute paths, so checkouts cannot share one.
GOLANGCI          = GOGC=200 GOLANGCI_LINT_CACHE=$(GOLANGCI_DIR)/cache $(GOLANGCI_DIR)/bin/golangci-lint run ./...

lint: linters ## run the linters for Go, Python and TypeScript
	tools/scripts/width.sh
	tools/scripts/check.sh
	$(GOLANGCI)
	cd tools && $(GOLANGCI)
	cd e2e/rival && $(GOLANGCI)
	cd e2e/replicas && $(GOLANGCI)
	$(GO) build -C examples/embed -tags $(TAGS) -o /dev/null .
	cd examples/shards && $(GOLANGCI) --disable gochecknoglobals
	bin/crossvet -os linux -C examples/tenants -tags $(TAGS) .
	bin/crossvet -os linux -C examples/rooms .
	bin/crossvet -os linux -C e2e/browser -tags browser .
	bin/crossvet -os darwin -tags $(TAGS),e2e ./...

linters: $(GOLANGCI_DIR)/bin/golangci-lint
	$(BUILD_TOOL) ./crossvet

$(GOLANGCI_DIR)/bin/golangci-lint:
	GOBIN=$(@D) $(QUICK) $(GO) install '-gcflags=github.com/...=$(NO_INLINE)' \
		github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)

gofumpt:
	@$(BUILD_TOOL) mvdan.cc/gofumpt

fmt: gofumpt ## format all Go files
	bin/gofumpt -modpath $(MODULE) -w .

fmt-check: gofumpt ## list the Go files that are not formatted
	@bad=$$(bin/gofumpt -modpath $(MODULE) -l .) || exit 1; \
	if [ -n "$$bad" ]; then echo "not formatted (make fmt):"; echo "$$bad"; exit 1; fi

ui-check: ## check that the built web page is current
	$(GO) test -tags esbuild -count=1 -run '^TestBuilt$$' ./api/ui

tidy: ## check what no linter can: pure packages, links and names in the docs
	$(GO) test -tags $(TAGS) -count=1 ./internal/testing/tidy

compat: ## check that all that a release offered is still there
	HOLDFAST_RELEASED='$(RELEASED)' HOLDFAST_OLD_GCFLAGS='$(OLD_GCFLAGS)' \
	GOMEMLIMIT=3GiB $(QUICK) $(GO) test -C tools -count=1 -timeout 20m -run '$(RUN)' ./...

## RUN=regexp chooses the tests.

# go.mod has the oldest versions that Holdfast supports, and the manual names the newest.
NEWEST = $(shell grep -oE 'github.com/hashicorp/(raft|memberlist|serf)@v[0-9.]+' docs/build/embedding.md)

modules: ## test with the newest raft and memberlist, and in importers' modules
	@mkdir -p bin && cp go.mod bin/newest.mod && cp go.sum bin/newest.sum
	$(GO) get -modfile bin/newest.mod $(or $(NEWEST),$(error the manual names no versions))
	RAPID_SEED=$(PROP_SEED) $(QUICK) $(GO) test -modfile bin/newest.mod -tags $(TAGS) \
		./cluster/consensus ./cluster/logstore ./cluster/gossip ./cluster/telemetry ./transport
	HOLDFAST_MODULES=1 $(QUICK) $(GO) test -tags $(TAGS),e2e -count=1 -run '^TestModule' ./e2e
