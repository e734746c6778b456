package shardtest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"testing/iotest"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

// TestStore uses stores as a [shard.Set] does, and returns an error that describes the first mistake. It makes a few
// hundred writes. It tries overwrites and deletes, full and partial copies, a Send during writes, transfers that
// fail, a crash, a reopen in a moved directory, changes of the primary, and a copy that was ahead.
// A store must keep all its data in its directory. If it passes, set [shard.Config].Relocatable.
//
// The stores are created below dir, which must exist. open is your [shard.Config].Open, and returns an S. The other
// functions do what your requests do inside [shard.Use], and may be called concurrently:
//
//   - get returns the value of a key, or "" and no error if the key does not exist.
//   - put creates or overwrites a key, in one write.
//   - remove deletes an existing key, in one write. Pass nil if your store has no deletes.
//
// Keys and values consist of ASCII letters and digits. A value has between 1 and 4,096 of them. If your data is not
// keys and values, map them to a part of it, such as the rows of a table, and call TestStore for each part.
func TestStore[S shard.Store](
	dir string,
	open func(dir string) (shard.Store, error),
	get func(s S, key string) (value string, err error),
	put func(s S, key, value string) error,
	remove func(s S, key string) error,
) error {
	if open == nil || get == nil || put == nil {
		return errors.New("shardtest: open, get and put are required")
	}
	root, err := os.MkdirTemp(dir, "stores")
	if err != nil {
		return fmt.Errorf("shardtest: %w", err)
	}
	t := &tester[S]{
		root: root, open: open, get: get, put: put, remove: remove,
		token: 1 << 40, history: map[placement.Position]contents{{}: {}},
	}
	for _, scenario := range []func(){
		t.testFiles, t.testChanges, t.testFailover, t.testFailedTransfers, t.testSlowSend, t.testConcurrency,
	} {
		if err := cmp.Or(try(scenario), t.closeAll()); err != nil {
			return fmt.Errorf("shardtest: %s: %w", t.doing, err)
		}
	}
	return nil
}

func (t *tester[S]) testFiles() {
	primary := t.newPrimary()
	t.doing = "overwriting and deleting keys"
	t.write(primary, 0, t.newValue())
	t.delete(primary, 1)
	t.expect(primary, primary.at)
	t.crash(primary)
	t.doing = "closing and reopening a store"
	t.reopen(primary, primary.dir)
	t.doing = "reopening a store in a moved directory (keep all in the directory, and store no path)"
	t.reopen(primary, t.newPath())
	t.doing = "writing to a reopened store"
	t.lead(primary)
	t.crash(primary)
	t.write(primary, 0, t.newValue())
	t.expect(primary, primary.at)
}

func (t *tester[S]) testChanges() {
	primary := t.newPrimary()
	replica := t.fullCopy(primary)
	behind := t.fullCopy(primary)
	for _, step := range []struct {
		name   string
		change func()
	}{
		{"a new key", func() { t.write(primary, keyCount-1, t.newValue()) }},
		{"an overwrite", func() { t.write(primary, 0, t.newValue()) }},
		{"an overwrite with a shorter value", func() { t.write(primary, 0, "x") }},
		{"a delete", func() { t.delete(primary, 1) }},
		{"a key that was deleted and written again", func() { t.write(primary, 1, t.newValue()) }},
		{"a delete of an overwritten key", func() { t.delete(primary, 0) }},
		{"a Lead, which changes only the position", func() { t.lead(primary) }},
	} {
		t.doing = "replicating " + step.name
		step.change()
		t.catchUp(replica, primary)
	}
	t.crash(replica)
	t.doing = "replicating many changes at once, from a reopened store"
	t.reopen(primary, primary.dir)
	t.lead(primary)
	t.catchUp(behind, primary)
}

func (t *tester[S]) testFailover() {
	old := t.newPrimary()
	second := t.fullCopy(old)
	behind := []*replica[S]{t.fullCopy(old), t.fullCopy(old)}
	t.doing = "replicating an overwrite and a delete"
	t.write(old, 0, t.newValue())
	t.delete(old, 1)
	t.catchUp(second, old)
	third := t.fullCopy(old)
	t.write(old, keyCount-1, t.newValue()) // no replica gets these writes
	t.write(old, 2, t.newValue())
	t.delete(old, 3)

	t.doing = "a replica becomes the primary, and sends on the changes that it has received"
	t.lead(second)
	t.write(second, 4, t.newValue())
	t.catchUp(behind[0], second)
	t.catchUp(third, second)
	t.doing = "a replica becomes the primary, and sends on changes that were in its full copy, also the deletes"
	t.lead(third)
	t.catchUp(behind[1], third)
	t.doing = "a former primary follows the new one"
	t.write(third, 4, t.newValue())
	t.catchUp(second, third)

	t.doing = "a copy that was ahead gets a Receive since 0, which must replace all data"
	check("Receive", old.store.Receive(bytes.NewReader(t.send(third, 0)), 0))
	t.expect(old, third.at)
	t.write(third, 3, t.newValue())

	refilled := t.fullCopy(third)
	t.doing = "replacing the directory of a copy (keep nothing outside the directory)"
	t.close(old)
	check("remove the directory", os.RemoveAll(old.dir))
	t.reopen(refilled, old.dir)
	t.write(third, 2, t.newValue())
	t.catchUp(refilled, third)
}

var errCut = errors.New("the test has cut the transfer short")

func (t *tester[S]) testFailedTransfers() {
	primary := t.newPrimary()
	behind := t.fullCopy(primary)
	t.fill(primary)
	for _, to := range []*replica[S]{t.newStore(), behind} {
		since := to.at.Offset
		t.doing = fmt.Sprintf("a transfer since %d fails", since)
		if primary.store.Send(writerFunc(func([]byte) (int, error) { return 0, errCut }), since) == nil {
			fail("Send ignores the error of its writer")
		}
		sent := t.send(primary, since)
		err := to.store.Receive(io.MultiReader(bytes.NewReader(sent[:len(sent)/2]), iotest.ErrReader(errCut)), since)
		if err == nil {
			fail("Receive ignores the error of its reader")
		}
		if since == 0 { // the store is thrown away, and may be in any state
			to.closed = true
			to.store.Close()
		}
	}
	t.doing = "after a failed Receive, which must be one transaction"
	t.expect(behind, behind.at)
	t.catchUp(behind, primary)
}

// blockedAfter is how long a few requests may take during a Send.
const blockedAfter = 10 * time.Second

const oneMoment = "a Send during writes, whose position and data must be of one moment"

// testSlowSend writes while Send waits for its writer.
func (t *tester[S]) testSlowSend() {
	primary := t.newPrimary()
	for _, to := range []*replica[S]{t.newStore(), t.fullCopy(primary)} {
		t.doing = oneMoment
		t.fill(primary)
		var sent bytes.Buffer
		var requests sync.WaitGroup
		var failure error
		calls := 0
		err := primary.store.Send(writerFunc(func(p []byte) (int, error) {
			calls++
			if calls > 4 || failure != nil {
				return sent.Write(p)
			}
			done := make(chan error, 1)
			keys := []int{calls, keyCount - 1 - calls} // Send has passed one of them, at most
			requests.Go(func() {
				done <- try(func() {
					t.write(primary, keys[0], t.newValue())
					t.write(primary, keys[1], t.newValue())
					t.expect(primary, primary.at)
				})
			})
			select {
			case failure = <-done:
			case <-time.After(blockedAfter):
				failure = errors.New("they are blocked: Send must hold no lock or connection that they need")
			}
			return sent.Write(p)
		}), to.at.Offset)
		requests.Wait()
		check("requests while Send waits for its writer", failure)
		check("Send", err)
		t.receive(to, sent.Bytes())
		t.expect(to, t.position(to))
		t.catchUp(to, primary)
	}
}

// testConcurrency looks for races, which it finds only by chance.
func (t *tester[S]) testConcurrency() {
	primary := t.newPrimary()
	replicas := []*replica[S]{t.fullCopy(primary), t.fullCopy(primary)}
	t.doing = oneMoment
	for range 10 {
		t.write(primary, 0, t.newValue())
		var sent [2][]byte
		together(
			func() { sent[0] = t.send(primary, replicas[0].at.Offset) },
			func() {
				for key := range 5 {
					t.write(primary, key, t.newValue())
				}
			},
			func() { sent[1] = t.send(primary, replicas[1].at.Offset) },
		)
		for i, r := range replicas {
			together(func() { t.position(r) }, func() { t.receive(r, sent[i]) })
			t.expect(r, t.position(r))
		}
	}

	t.doing = "concurrent writes, each of which must raise the offset"
	var want contents
	var writes []func()
	for key := range want {
		want[key] = t.newValue()
		writes = append(writes, func() { check("put", t.put(primary.store, keyName(key), want[key])) })
	}
	together(writes...)
	t.record(primary, "put", primary.at.Token, want)
	t.expect(primary, primary.at)
	t.catchUp(replicas[0], primary)
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
