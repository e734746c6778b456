package testcluster

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// Only the first cluster of a process forces a garbage collection, which takes long if the tests have a large heap.
func TestStandstillCollectsOnce(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 3 {
		synctest.Test(t, func(t *testing.T) { watchStandstill(t.Name()).ended.Store(true) })
	}
	runtime.ReadMemStats(&after)
	if forced := after.NumForcedGC - before.NumForcedGC; forced > 1 {
		t.Errorf("three clusters have forced %d collections", forced)
	}
}
