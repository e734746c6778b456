package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	saveDelay  = 500 * time.Millisecond // from a change to its save, which takes some time, too
	saveRetry  = 100 * time.Millisecond // after a save that failed
	unsavedMax = 5 * time.Second        // of changes that cannot be saved, before a tenant refuses more
)

var (
	errMoved   = errors.New("this node no longer owns the tenant")
	errLate    = fmt.Errorf("%w: it has lost the tenant during the statement", errMoved)
	errBusy    = errors.New("the tenant is busy: try again in a moment")
	errUnsaved = errors.New("nothing was changed, because earlier changes cannot be saved")
	errUnknown = errors.New("the statement was run, but it is not known whether the change is saved: read before you repeat it")
)

// tenant is an open database. This node owns its chain.
type tenant struct {
	chain placement.ChainID
	token placement.Token
	owned func() bool // reports whether the token still counts
	path  string
	db    *database
	wake  chan struct{} // size 1: asks for a save

	mu      sync.Mutex
	changes uint64        // number of changes
	saved   uint64        // how many of them are saved
	oldest  time.Time     // when the first of the others was made
	failure error         // of the last save
	news    chan struct{} // closed and replaced after a save
}

// use runs a statement, unless the ownership has ended. If it ends meanwhile, its
// result does not count: the next owner may have changed the tenant, and never sees this statement.
func (t *tenant) use(ctx context.Context, run func(context.Context) error) error {
	if !t.owned() {
		return errMoved
	}
	ctx, cancel := context.WithTimeout(ctx, statementMax)
	defer cancel()
	err := run(ctx)
	if !t.owned() {
		return errLate
	}
	return err
}

// change runs a statement that may change the database. With sync, it returns when the change is
// saved.
func (t *tenant) change(ctx context.Context, sync bool, run func(context.Context) error) (saved bool, err error) {
	if err := t.late(); err != nil {
		return false, err
	}
	var number uint64
	err = t.use(ctx, func(ctx context.Context) error {
		err := run(ctx)
		number = t.changed() // even after an error: the statement may contain a COMMIT
		return err
	})
	if errors.Is(err, errLate) {
		return false, errUnknown // a save may have included the change, so it must not be repeated
	}
	if err != nil || !sync {
		return false, err
	}
	t.save()
	for {
		t.mu.Lock()
		saved, news, failure := t.saved >= number, t.news, t.failure
		t.mu.Unlock()
		if saved {
			return true, nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return false, errors.Join(errUnknown, failure)
		}
	}
}

// isSaved reports whether all changes are saved.
func (t *tenant) isSaved() bool {
	_, unsaved := t.unsaved()
	return !unsaved
}

// late returns an error if changes wait for too long to be saved.
func (t *tenant) late() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.oldest.IsZero() || time.Since(t.oldest) < unsavedMax {
		return nil
	}
	return errors.Join(errUnsaved, t.failure) // there is no failure while a save hangs
}

// changed counts a change, and returns its number.
func (t *tenant) changed() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changes++
	if t.oldest.IsZero() {
		t.oldest = time.Now()
		time.AfterFunc(saveDelay, t.save)
	}
	return t.changes
}

// save asks for a save.
func (t *tenant) save() {
	select {
	case t.wake <- struct{}{}:
	default: // somebody has asked already
	}
}

// unsaved returns the number of the last change, and whether there is anything to save.
func (t *tenant) unsaved() (last uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changes, t.changes > t.saved
}

// hasSaved records that all changes up to a number are saved, or why not.
func (t *tenant) hasSaved(last uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failure = err
	if err != nil {
		time.AfterFunc(saveRetry, t.save)
		return
	}
	t.saved, t.oldest = last, time.Time{}
	if t.changes > last {
		t.oldest = time.Now()
		time.AfterFunc(saveDelay, t.save)
	}
	close(t.news)
	t.news = make(chan struct{})
}

// close closes the database and deletes the file.
func (t *tenant) close() {
	if err := t.db.close(); err != nil {
		log.Printf("close the database of %s: %v", t.chain, err)
	}
	for _, suffix := range []string{"", "-wal", "-shm"} {
		os.Remove(t.path + suffix)
	}
}
