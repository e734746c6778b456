// Package sweep decides how much a test tries: little in `make test`, which people run
// all the time, and everything in `make sweep`. `make sweep-short` has the long tests, with few seeds.
package sweep

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// All reports whether this is a run of `make sweep`.
func All() bool { return long() && os.Getenv("HOLDFAST_SWEEP") != "short" }

// long reports whether this is a run of `make sweep` or `make sweep-short`.
func long() bool { return os.Getenv("HOLDFAST_SWEEP") != "" }

// Seeds returns few, or all if this is a run of `make sweep`.
func Seeds(few, all int64) int64 {
	if All() {
		return all
	}
	return few
}

// Asked returns the seeds that make was asked for: with SEED=n that one, and with SEEDS=n that many from a random
// one on. If it was asked for none, count is 0.
func Asked(t testing.TB) (first, count uint64) {
	t.Helper()
	if seed, ok := Number(t, "HOLDFAST_SEED"); ok {
		return seed, 1
	}
	count, _ = Number(t, "HOLDFAST_SEEDS")
	return rand.Uint64N(1 << 62), count
}

// Number returns the value of an environment variable, and whether it has one.
func Number(t testing.TB, name string) (uint64, bool) {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n, true
}

// Long leaves a test that takes seconds of processor time to `make sweep` and `make race`.
func Long(t testing.TB) {
	t.Helper()
	if !long() && os.Getenv("HOLDFAST_LONG") == "" {
		t.Skip("long: run by make sweep and make race")
	}
}

// Only leaves a test to `make sweep`, because it would take a minute under the race detector.
func Only(t testing.TB) {
	t.Helper()
	if !long() {
		t.Skip("long: run by make sweep")
	}
}

// ChangesAddresses leaves a test in which a server gets another address to the runs without the race
// detector. A leader of hashicorp/raft v1.7.3 writes the new address while its replication reads the
// id in the same struct, which does not change.
func ChangesAddresses(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("changing an address is a data race inside hashicorp/raft, on a value that stays the same")
	}
}
