# tests in one process, simulations and fuzzing

# `make test` and `make race` use a fixed seed for property tests, so that their results do
# not change. `make properties` uses new seeds. Commit the failures that it finds, as files in
# testdata/rapid: every later run tries them first.
PROP_SEED ?= 1
ALL_PKGS  = $(call slow_first,$(shell $(GO) list -tags $(TAGS) $(PKGS)))
# The longest tests start first, so that no processor is idle at the end.
SLOWEST   = $(MODULE)/testcluster $(MODULE)/cluster
slow_first = $(foreach pkg,$(SLOWEST),$(filter $(pkg),$(1))) $(filter-out $(SLOWEST),$(1))

test: ## run the tests, without the long ones (make sweep has all)
	@RAPID_SEED=$(PROP_SEED) $(QUICK) $(GO) test -tags $(TAGS) -p 4 -timeout 10m $(call some,$(ALL_PKGS))
	$(QUICK) $(GO) test -tags $(TAGS),nextlevel '-gcflags=$(NO_INLINE)' -run NextLevel ./fsm

## PKGS=./fsm/... tests only these packages, also in make race.

# These packages cannot have data races: they start no goroutines.
SINGLE_THREADED := api api/server/internal/(openapi|outage|whatif) api/ui cluster/(pledge|voters) \
	cmd/holdfast/internal/(chainlist|loadfile|reference|scorefile|simulator) internal/(findings|reconcile) internal/pools/(leases|pace) \
	internal/replicas/(primaries|steps) internal/testing/(replicamodel|sim|sim/pools|sim/replicas|tidy) \
	internal/text/.* placement scheduler scheduler/scorer
RACE_PKGS = $(call slow_first,$(shell $(GO) list -tags $(TAGS) $(PKGS) | grep -Ev '^$(MODULE)/($(subst $() ,|,$(strip $(SINGLE_THREADED))))$$'))

# With -short, tests skip long parts that have no goroutines. By default, the race detector
# waits a second at the end of each package.
#
# -cpu 1: in Go 1.26, all timers of a synctest bubble share one context of the race detector. It
# crashes when two threads fire timers at once (https://go.dev/issue/78156). The detector looks
# for missing synchronization, so it also finds races on one thread.
RACE = RAPID_SEED=$(PROP_SEED) HOLDFAST_LONG=1 CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(QUICK) \
	$(GO) test -tags $(TAGS) -race -short -cpu 1 -p=2 -timeout 25m

race: ## run all concurrent tests under the race detector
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

# The tests that match a pattern, as a regular expression; and the packages that try more in `make sweep`.
swept     = $(shell grep -rhoE --include='*_test.go' '^func Test[A-Za-z0-9]+|$(1)' . | \
	awk '/^func/ {name = $$2} !/^func/ {print "^" name "$$"}' | sort -u | paste -sd '|' -)
SWEPT_PKGS = $(sort $(call tests_with,testing/sweep") $(call tests_with,.Sweep(t)))

SWEEP = $(QUICK) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 30m $(call some,$(filter-out $(EXCEPT),$(SWEPT_PKGS)))

sweep: ## run the long tests, and more random seeds
	@HOLDFAST_SWEEP=1 $(SWEEP) -run '$(call swept,sweep\.[A-Z]|\.Sweep.t)'

## EXCEPT=./dir leaves out a package. COUNT=n repeats the tests.

sweep-short: ## the same, with only the tests that make test leaves out, and few seeds
	@HOLDFAST_SWEEP=short $(SWEEP) -run '$(call swept,sweep\.Long|sweep\.Only)'

sim: ## simulate clusters with faults
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) $(GO) test -tags $(TAGS) -count=$(COUNT) -timeout 12h -v -run 'Sim$$' ./internal/testing/sim

## SEED=7 repeats one run, and SEEDS=n runs n new seeds, also below.
## Without either, make sim runs the seeds of make sweep.
SEED  ?=
SEEDS ?=

sim-pools: ## simulate pools of workers with faults for DAYS=10 days
	HOLDFAST_SEED=$(SEED) HOLDFAST_DAYS=$(or $(DAYS),10) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run SimPools ./internal/testing/sim/pools

sim-overload: ## simulate pools with more workers than the servers can carry
	HOLDFAST_SWEEP=1 $(GO) test -tags $(TAGS) -count=1 -timeout 1h -v -run 'Overload|BelowCapacity' ./internal/testing/sim/pools

sim-replicas: ## simulate chains with acks with faults
	HOLDFAST_SWEEP=1 HOLDFAST_SEED=$(SEED) HOLDFAST_SEEDS=$(SEEDS) GOGC=400 $(GO) test -tags $(TAGS) -count=1 -timeout 12h -v -run SimReplicas ./internal/testing/sim/replicas

model-check: ## check the model of chains with acks for DURATION, in larger worlds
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
