package datadir

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Simulated time must pass while one write waits for another, which waits for a slow disk. Otherwise the test hangs.
func TestWritesWaitInSimulatedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := Open(t.TempDir(), Options{Gate: func(string) error {
			time.Sleep(time.Second)
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		began := time.Now()
		var writes sync.WaitGroup
		for range 2 {
			writes.Go(func() {
				if err := d.SetHeartbeat(time.Second); err != nil {
					t.Error(err)
				}
			})
		}
		writes.Wait()
		if time.Since(began) < time.Second {
			t.Error("no write has reached the disk")
		}
	})
}
