package filestore

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// The names of directories are part of the format on disk.
func TestDirName(t *testing.T) {
	if got, want := dirName("web"), "jnpfp5xlf5blsa43hupbheussxzdc5e4kegl4na422adnwnps7ra"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A sync that began before a caller's change must not count for it, and every caller that shares
// a sync gets its error.
func TestSharedSync(t *testing.T) {
	var shared sharedSync
	var changes, synced atomic.Int64
	result := errors.New("the result of the sync")
	syncDir := func() error {
		covered := changes.Load()
		runtime.Gosched()
		synced.Store(covered)
		return result
	}
	var callers sync.WaitGroup
	for range 500 {
		callers.Go(func() {
			change := changes.Add(1)
			if err := shared.do(syncDir); !errors.Is(err, result) || synced.Load() < change {
				t.Errorf("change %d returned %v, with changes up to %d synced", change, err, synced.Load())
			}
		})
	}
	callers.Wait()
}
