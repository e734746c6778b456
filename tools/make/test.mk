# tests in one process, simulations and fuzzing

# `make test` and `make race` use a fixed seed for property tests, so that their results do
# not change. `make properties` uses new seeds. Commit the failures that it finds, as files in
# testdata/rapid: every later run tries them first.
PROP_SEED ?= 1
ALL_PKGS  = $(call in_order,$(shell $(GO) list -tags $(TAGS) $(PKGS)))

# The go command builds and starts packages in the order given. Two that need only the standard
# library come first, so that results appear soon, even with an empty build cache. The longest tests
# follow, so that no processor is idle at the end.
FIRST    = $(addprefix $(MODULE)/,internal/text/units internal/text/textfile testcluster cluster)
in_order = $(foreach pkg,$(FIRST),$(filter $(pkg),$(1))) $(filter-out $(FIRST),$(1))

# The go command also prints results in that order, so it is silent while the longest tests run.
# strictgo prints each result at once, and says what is still running.
TEST_GO = $(if $(filter go,$(GO)),bin/strictgo -allow-skips,$(GO))

# Four packages at once keep two processors busy. A second thread in each would double the processor
# time of the tests in simulated time, whose goroutines wake each other all the time.
THREADS = $(if $(filter 1 2,$(PROCESSORS)),-cpu 1)

test: bin/strictgo ## run the tests, without the long ones (make sweep has all)
	@RAPID_SEED=$(PROP_SEED) $(QUICK) $(TEST_GO) test -tags $(TAGS) -p 4 $(THREADS) -timeout $(TIMEOUT) $(call some,$(ALL_PKGS))
	@$(if $(filter $(MODULE)/fsm,$(ALL_PKGS)),$(NEXT_LEVEL))

NEXT_LEVEL = $(QUICK) $(TEST_GO) test -tags $(TAGS),nextlevel '-gcflags=$(NO_INLINE)' -run NextLevel ./fsm

## PKGS=./fsm/... tests only these packages, also in make race and race-short.
## TIMEOUT=30m is the time after which a package counts as hanging.

bin/strictgo: $(wildcard tools/strictgo/*)
	$(GO) build -C tools -o $(CURDIR)/$@ ./strictgo

# These packages cannot have data races: they start no goroutines.
SINGLE_THREADED := api api/server/internal/(openapi|outage|whatif) api/ui cluster/(pledge|voters) \
	cmd/holdfast/internal/(chainlist|loadfile|reference|scorefile|simulator) internal/(findings|reconcile) internal/pools/(leases|pace) \
	internal/replicas/(primaries|steps) internal/testing/(replicamodel|sim|sim/pools|sim/replicas|tidy) \
	internal/text/.* placement scheduler scheduler/scorer
RACE_PKGS = $(call in_order,$(shell $(GO) list -tags $(TAGS) $(PKGS) | grep -Ev '^$(MODULE)/($(subst $() ,|,$(strip $(SINGLE_THREADED))))$$'))

# With -short, tests skip long parts that have no goroutines. By default, the race detector
# waits a second at the end of each package.
#
# -cpu 1 saves processor time, as above. The detector looks for missing synchronization, so it also
# finds races on one thread.
RACE = RAPID_SEED=$(PROP_SEED) HOLDFAST_LONG=1 CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(QUICK) \
	$(GO) test -tags $(TAGS) -race -short -cpu 1 -p=2 -timeout $(TIMEOUT)

# Under the detector, all of testcluster takes about 20 minutes.
race: TIMEOUT := 4h
race: ## run all concurrent tests under the race detector
	@$(RACE) $(call some,$(RACE_PKGS))

# The detector slows a simulated cluster down eight times, and its tests mostly run the same goroutines.
# So the slowest packages mark a sample, with the line //race:sample directly above a test. Mark a test
# that causes random faults, or runs goroutines that the others do not. A package without marks runs whole.
# All sampled packages get one list of names, so a test also runs if its namesake in another is marked.
RACE_SAMPLE  = $(sort $(shell grep -rhx -A1 --include='*_test.go' '//race:sample' . | \
	sed -n 's/^func Test\([A-Za-z0-9_]*\).*/\1/p'))
RACE_SAMPLED = $(filter $(patsubst ./%,$(MODULE)/%,$(call tests_with,//race:sample)),$(RACE_PKGS))

# $(call race_in,PACKAGES,FLAGS) is the command for these packages. PKGS may leave none.
race_in = $(if $(1),$(RACE) $(2) $(1))

race-short: ## the same, with only the marked tests of the slowest packages
	@$(call race_in,$(RACE_SAMPLED),-run '^Test($(subst $() ,|,$(RACE_SAMPLE)))$$')
	@$(call race_in,$(filter-out $(RACE_SAMPLED),$(RACE_PKGS)))

# The tests that match a pattern, as a regular expression; and the packages that try more in `make sweep`.
swept     = $(shell grep -rhoE --include='*_test.go' '^func Test[A-Za-z0-9]+|$(1)' . | \
	awk '/^func/ {name = $$2} !/^func/ {print "^" name "$$"}' | sort -u | paste -sd '|' -)
SWEPT_PKGS = $(sort $(call tests_with,testing/sweep") $(call tests_with,.Sweep(t)))

SWEEP = $(QUICK) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout $(TIMEOUT) $(call some,$(filter-out $(EXCEPT),$(SWEPT_PKGS)))

sweep: TIMEOUT := 4h
sweep: ## run the long tests, and more random seeds
	@HOLDFAST_SWEEP=1 $(SWEEP) -run '$(call swept,sweep\.[A-Z]|\.Sweep.t)'

## EXCEPT=./dir leaves out a package. COUNT=n repeats the tests.

sweep-short: ## the same, with only the tests that make test leaves out, and few seeds
	@HOLDFAST_SWEEP=short $(SWEEP) -skip '$(SKIP)' \
		-run '$(or $(filter-out .,$(RUN)),$(call swept,sweep\.Long|sweep\.Only))'

## RUN=regexp chooses its tests, and SKIP=regexp leaves some out.

sim: ## simulate clusters with faults
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 12h -v -run 'Sim(Verdicts)?$$' ./internal/testing/sim

## SEED=7 repeats one run, and SEEDS=n runs n new seeds, also below.
## Without either, make sim runs the seeds of make sweep.
SEED  ?=
SEEDS ?=

ORDINARY      := internal/testing/ordinary
ORDINARY_FLAGS = -tags $(TAGS) -count=$(COUNT) -timeout 12h \
	-seed $(or $(SEED),$(if $(SEEDS),0,1)) -seeds $(or $(SEEDS),$(if $(SEED),1,20))

ordinary: ## count what users expect after restarts, drains, joins and low scores
ifdef RELEASE
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	git archive -o "$$dir/source.tar" $(patsubst last,$(lastword $(RELEASED)),$(RELEASE)) && \
	tar -xf "$$dir/source.tar" -C "$$dir" && rm -rf "$$dir/$(ORDINARY)" && cp -R $(ORDINARY) "$$dir/$(ORDINARY)" && \
	$(QUICK) $(GO) test -C "$$dir/$(ORDINARY)" $(ORDINARY_FLAGS)
else
	$(QUICK) $(GO) test -C $(ORDINARY) $(ORDINARY_FLAGS)
endif

## It runs the seeds 1 to 20. SEED=7 SEEDS=n runs n seeds from 7 on.
## RELEASE=last runs them on the last release, and RELEASE=COMMIT on that commit.

sim-joins: ## bootstrap and join two clusters with faults, for SEEDS=500 new seeds
	HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(or $(SEEDS),500) $(QUICK) $(GO) test -tags $(TAGS) -count=1 -timeout 12h -run RandomJoins ./cluster

sim-pools: ## simulate pools of workers with faults for DAYS=10 days
	HOLDFAST_SEED=$(SEED) HOLDFAST_DAYS=$(or $(DAYS),10) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run SimPools ./internal/testing/sim/pools

sim-overload: ## simulate pools with more workers than the servers can carry
	HOLDFAST_SWEEP=1 $(GO) test -tags $(TAGS) -count=1 -timeout 1h -v -run 'Overload|BelowCapacity' ./internal/testing/sim/pools

sim-replicas: ## simulate databases with faults
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run 'Sim(Replicas|Voting)' ./internal/testing/sim/replicas

sim-shards: ## test examples/shards under random faults, with SEEDS=2 seeds from SEED=0 on
	$(QUICK) $(GO) test -C examples/shards -tags $(TAGS) -count=1 -timeout $(TIMEOUT) . \
		-seed $(or $(SEED),0) -seeds $(or $(SEEDS),2)

model-check: ## check the model of databases for DURATION, in larger worlds
	GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run 'Schedules|EveryState' ./internal/testing/replicamodel -long $(DURATION)

forecasts: ## compare plan and can-stop with what happens in SEEDS=200 new clusters
	HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(or $(SEEDS),200) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 2h -v -run ForecastsComeTrue ./testcluster

properties: ## try each property of the property tests, with new seeds
	$(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 30m $(call some,$(call tests_with,pgregory.net/rapid)) -rapid.checks=$(CHECKS)

## CHECKS=2000 is the number of cases for each property.
CHECKS ?= 2000

fuzz: ## run each fuzz target
	@set -e; for pkg in $(call tests_with,*testing.F); do \
		for target in $$($(GO) test -tags $(TAGS) -list '^Fuzz' $$pkg | grep '^Fuzz'); do \
			echo "$$pkg $$target"; \
			$(GO) test -tags $(TAGS) -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

## FUZZTIME=10s is the time for each target.
FUZZTIME ?= 10s

# Short names, which the help does not list.
model: model-check
prop: properties
