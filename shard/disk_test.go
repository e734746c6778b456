package shard_test

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func (f *fleet) writesWithin(d time.Duration) bool {
	for end := time.Now().Add(d); time.Now().Before(end); f.Advance(time.Second) {
		if f.write("s", 1) == nil {
			return true
		}
	}
	return false
}

// A primary whose volume fails gives way, and status says why.
func TestPrimaryOnFailedVolume(t *testing.T) {
	for _, kind := range []string{"hangs", "takes no writes"} {
		withFleet(t, "", func(f *fleet) {
			defer f.breakDisks(kind, 1)()
			if !f.writesWithin(30 * time.Second) {
				t.Errorf("the volume %s, and the shard takes no writes", kind)
			}
			f.wantFinding("its volume " + kind)
			f.wantWhole(2, 1)
		})
	}
}

// A primary stays, and serves reads, if no other copy would do better.
func TestPrimaryStays(t *testing.T) {
	for name, trouble := range map[string]func(*fleet) func(){
		"all are slow":      func(f *fleet) func() { return f.breakDisks("is slow", 1, 2, 3) },
		"all hang":          func(f *fleet) func() { return f.breakDisks("hangs", 1, 2, 3) },
		"all are read-only": func(f *fleet) func() { return f.breakDisks("takes no writes", 1, 2, 3) },
		"too many clients":  func(f *fleet) func() { return f.breakDisks("lacks descriptors", 1) },
		"a replica is down": func(f *fleet) func() {
			f.Stop(3)
			return f.breakDisks("hangs", 1)
		},
		"it has one replica": func(f *fleet) func() {
			f.must(f.Client().PutChain(f.t.Context(), "s", api.Spec{Desired: new(2), Acks: new(1)}))
			f.Settle()
			return f.breakDisks("takes no writes", f.WaitOwner("s"))
		},
		"a request is slow, and fails": func(f *fleet) func() {
			done := make(chan struct{})
			f.use("s", func(*rows) error {
				<-done
				return errors.New("input/output error")
			})
			return func() {
				close(done)
				f.Advance(10 * time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "", func(f *fleet) {
				mend := trouble(f)
				token := f.View(1).Owner("s").Token
				f.Advance(40 * time.Second)
				err := f.use("s", func(*rows) error { return nil })
				mend()
				if now := f.View(1).Owner("s").Token; err != nil || now != token {
					t.Errorf("token %d has become %d; a read: %v", token, now, err)
				}
			})
		})
	}
}

// A replica whose volume hangs is no successor. If it was chosen before that was known, it gives the shard back.
func TestSuccessorOnHangingVolume(t *testing.T) {
	for _, known := range []bool{false, true} {
		withFleet(t, "", func(f *fleet) {
			defer f.breakDisks("hangs", 2)()
			if known {
				f.Advance(15 * time.Second)
			}
			if _, err := f.Client().HandOver(f.t.Context(), "s", "n2", "test"); (err != nil) != known {
				t.Errorf("the fault is known: %v; the hand-over: %v", known, err)
			}
			f.Advance(time.Second)
			if !f.writesWithin(35 * time.Second) {
				t.Error("the shard takes no writes")
			}
		})
	}
}
