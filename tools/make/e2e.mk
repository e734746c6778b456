# tests with real processes

# These tests take a quarter of an hour. They mostly wait, so a busy machine slows them less.
e2e: TIMEOUT := 1h
e2e: build builds libraries ## test the built binary with real processes, sockets and kills
	@$(call needs,pg_createcluster)
	@$(call needs,redis-server)
	@$(call needs,rclone)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_NEXT_BIN=$(CURDIR)/$(BINARY)-next \
		HOLDFAST_OLD_BINS=$(subst $() ,:,$(abspath $(OLD_BINS))) \
		$(GO) test -tags $(TAGS),e2e -count=1 -timeout $(TIMEOUT) -run '$(RUN)' ./e2e/...
	$(GO) test -C examples/tenants -tags $(TAGS) -run '$(RUN)' .
	$(GO) test -tags $(TAGS),e2e -count=1 -timeout $(TIMEOUT) -run '$(RUN)' ./cmd/holdfast/internal/adapter/*/

## RUN=regexp chooses the tests, also in make runbooks.

e2e-unreleased: $(OLD_BINS) ## upgrade from unreleased levels, and write their missing test data
	HOLDFAST_UNRELEASED=1 $(MAKE) e2e RUN='OldData|UpgradeFromLevel'

shards-upgrade: ## upgrade examples/shards from 0.5.0 while clients write
	HOLDFAST_SHARDS_FROM=$(word 5,$(RELEASED)) \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 1h -v -run '^TestShardsUpgrade$$'

runbooks: build ## follow each runbook while clients write
	@$(call needs,pg_createcluster)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_RUNBOOKS=1 \
		$(GO) test -C e2e -tags $(TAGS),e2e -count=$(COUNT) -timeout 1h -run '^TestRunbooks$$/($(RUN))'

browser: build ## test the web page in Chromium; PICTURES=dir keeps pictures of it
	@$(call needs,chromium)
	@$(call needs,redis-server)
	@mkdir -p $(or $(PICTURES),bin)
	HOLDFAST_BIN=$(CURDIR)/$(BINARY) HOLDFAST_PICTURES=$(abspath $(PICTURES)) $(GO) test -C e2e/browser -tags browser -count=1 -timeout $(TIMEOUT) .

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

# Short names, which the help does not list.
client: openapi-client
packages: try-package
