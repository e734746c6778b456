# programs, packages and generated files

VERSION ?= $(shell deploy/version.sh)

build: ## build bin/holdfast; DEBUG=1 keeps what debuggers need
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

# The examples with many dependencies of their own. This only fills the build cache.
examples:
	$(QUICK) $(GO) build -C examples/embed -tags $(TAGS) -o /dev/null .
	$(QUICK) $(GO) build -C examples/tenants -tags $(TAGS) -o /dev/null .

# The last commits of the feature levels 1, 2 and so on. make e2e builds only the releases.
# The data of the others is in e2e/testdata/olddata.
LEVELS   := a64941d92af28f9536fddf64ca23598de7edae0e b6b566128fe5c53b2d182c8b3e566b94c52c0e98 \
	2b53c68d5aa8e9a6b93010e91d0be2e946c4eaa1 82eb9e15b6252b6f0294fb72f2348276a5f174b9 \
	0a9424fa53d7ceb4f94b795db5253e004010da11 1173e33f5f9497b00dc53a7bf711f9a8b1ae33c9 \
	1baf355ce93c416ff09cef863cf5c69480443f13 09d06523dc6060401d73af65cce3e1bef74c6fc4 \
	8c00cbac05162f35bcded4a1c84c0e33d51ee1e2 a7c7e38b393dcc2db817cbff1212de84255f9d7a \
	b1c0e2f8992d4d3757c22ab36cb50a0f14ebdc7a ceac227dfd9bdb94a0da58ac3cb7ba77920726ed \
	9c3f6a17801dc73a4f595373620abe8cb25380ee 546ef8ecd38e37847aa0616b8d332da72cc6f4ae
OLD_BINS := $(LEVELS:%=$(BINARY)-%)
# The releases 0.1.0 to 0.5.0. make compat checks that this tree keeps what they offered.
RELEASED := 0a9424fa53d7ceb4f94b795db5253e004010da11 b1c0e2f8992d4d3757c22ab36cb50a0f14ebdc7a \
	ceac227dfd9bdb94a0da58ac3cb7ba77920726ed 9c3f6a17801dc73a4f595373620abe8cb25380ee \
	546ef8ecd38e37847aa0616b8d332da72cc6f4ae

# Programs of other levels compile a third faster without inlining. The last release keeps it, because
# benchmarks compare with it.
OLD_GCFLAGS := -gcflags=$(MODULE)/...=$(NO_INLINE)
flags_of     = $(if $(filter $(lastword $(RELEASED)),$(1)),,'$(OLD_GCFLAGS)')

builds: $(RELEASED:%=$(BINARY)-%) ## build the programs of the releases, and of the next feature level
	$(QUICK) $(GO) build -tags $(TAGS),nextlevel '$(OLD_GCFLAGS)' -o $(BINARY)-next ./cmd/holdfast

$(OLD_BINS): $(BINARY)-%:
	@git cat-file -e '$*^{commit}' || { echo "the upgrade tests need commit $*; in a shallow clone, run git fetch --unshallow"; exit 1; }
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	git archive -o "$$dir/source.tar" $* && tar -xf "$$dir/source.tar" -C "$$dir" && \
	$(QUICK) $(GO) build -C "$$dir" -tags $(TAGS) $(call flags_of,$*) -buildvcs=false -o $(CURDIR)/$@ ./cmd/holdfast

# CI installs what some targets need, when the first of them lacks a program.
DEBIAN   := chromium prometheus mmdebstrap systemd-container postgresql redis-server haproxy iproute2 python3-psycopg2 \
	curl jq nginx rclone python3-grpcio pgbouncer
needs     = command -v $(1) >/dev/null || [ -z "$$CI" ] || $(MAKE) --no-print-directory debian

debian: ## install the Debian packages that the tests need (root)
	@[ "$$(dpkg-query -W -f '$${db:Status-Status}\n' $(DEBIAN) 2>&1 | sort -u)" = installed ] || { \
	apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $(DEBIAN) >/dev/null; }

clean: ## remove the files that building and testing create
	rm -rf bin coverage .dev

golden: ## rewrite the golden files; read the diff before you commit it
	@set -e; for pkg in $(call tests_with,update = flag.Bool); do \
		$(GO) test -tags $(TAGS) -count=1 $$pkg -update; \
	done
	@set -e; for pkg in $(call tests_with,cockroachdb/datadriven); do \
		$(GO) test -tags $(TAGS) -count=1 $$pkg -rewrite; \
	done
	@git --no-pager diff --stat

reference: ## write docs/reference anew from the code
	$(GO) test -tags $(TAGS) -count=1 -run '^Test(Reference|MetricsPage)$$' \
		./cmd/holdfast/internal/cli ./agent ./internal/findings -update

ui: ## build the web page of api/ui from its sources
	$(GO) test -tags esbuild -count=1 -run '^TestBuilt$$' ./api/ui -write

pictures: ## take pictures of the web page in bin/pictures; renew those of the docs
	@$(MAKE) --no-print-directory browser PICTURES=bin/pictures
	cp bin/pictures/killed-1280-light.png docs/page.png
	cp bin/pictures/cooldown-light.png docs/cooldown.png
