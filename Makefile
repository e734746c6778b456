# The commands that developers and CI run. `make` alone lists the common ones.
#
# This file has what all targets share. The targets and their own variables are in tools/make.

GO     ?= go
TAGS   ?= hashicorpmetrics
PKGS   ?= ./...
RUN    ?= .
COUNT  ?= 1
BINARY := bin/holdfast
MODULE := github.com/holdfast-cluster/holdfast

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

# Nodes sync their files often, which is fast in memory, so tests use /dev/shm if it has
# room and can run programs. A high GOGC saves time, since tests have small heaps.
MEMORY   := $(shell test "$$(df --output=avail /dev/shm 2>/dev/null | tail -n 1)" -gt 4000000 2>/dev/null && \
	f=$$(mktemp -p /dev/shm) && { cp "$$(command -v env)" "$$f" && chmod +x "$$f" && "$$f" true && echo /dev/shm; rm -f "$$f"; } 2>/dev/null)
QUICK     = GOGC=400 $(if $(MEMORY),TMPDIR=$(MEMORY) GOTMPDIR=)

# The time limit of a package only serves to end a hang, with a dump of the goroutines. So it is about
# ten times what the slowest package needs on two idle processors: testcluster takes three minutes.
# Targets with longer tests raise it.
TIMEOUT := 30m

# An empty package list would make `go test` test the root package.
some = $(or $(strip $(1)),$(error no package has such tests))

# Finds the packages whose tests contain a text. Test flags exist only in the packages whose
# tests define them.
tests_with = $(shell grep -rlF --include='*_test.go' '$(1)' . | xargs -r -n1 dirname | sort -u)

TOPICS := build test lint e2e faults bench
include $(TOPICS:%=tools/make/%.mk)

.DEFAULT_GOAL := help
.PHONY: $(shell awk -F : '/^[a-z0-9-]+:/ {print $$1}' $(MAKEFILE_LIST)) $(TOPICS:%=help-%)

# make help lists only these targets, because it must fit a screen of 24 lines and 80 columns.
COMMON := build dev clean test race sweep e2e sim lint compat check fmt golden reference

help:
	@echo "usage: make TARGET [VARIABLE=value]"
	@for target in $(COMMON); do \
		printf '  %-12s %s\n' $$target "$$(sed -n "s/^$$target:.*## //p" $(MAKEFILE_LIST))"; \
	done
	@printf '\nTo list all targets of a topic, with their variables:\n'
	@for topic in $(TOPICS); do \
		printf '  %-12s %s\n' help-$$topic "$$(sed -n '1s/^# //p' tools/make/$$topic.mk)"; \
	done

# The help of a topic has each target with "## text", and the lines that begin with "## ".
$(TOPICS:%=help-%): help-%:
	@awk -F ':.*## ' '/^## / {printf "%22s%s\n", "", substr($$0, 4)} \
		/^[a-z0-9-]+:.*## / {printf "%-19s %s\n", $$1, $$2}' tools/make/$*.mk
