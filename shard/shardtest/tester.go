package shardtest

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing/iotest"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

const keyCount = 24

// contents has the value of each key, or "" if the key does not exist.
type contents [keyCount]string

func keyName(key int) string { return fmt.Sprintf("key%02d", key) }

// tester has the steps of the scenarios. A step that finds a mistake calls fail.
type tester[S shard.Store] struct {
	root   string
	open   func(string) (shard.Store, error)
	get    func(S, string) (string, error)
	put    func(S, string, string) error
	remove func(S, string) error

	doing   string                          // begins the error
	history map[placement.Position]contents // what a store must have at each position
	token   placement.Token                 // the last one
	serial  int                             // makes values and paths unique
	stores  []*replica[S]
}

// replica is a store in any role.
type replica[S shard.Store] struct {
	store  S
	dir    string
	at     placement.Position // when it was last checked
	closed bool
}

// mistake is the panic with which fail ends a scenario.
type mistake struct{ err error }

func fail(format string, args ...any) { panic(mistake{fmt.Errorf(format, args...)}) }

func check(call string, err error) {
	if err != nil {
		fail("%s: %w", call, err)
	}
}

// try returns the mistake that f finds, or the panic of a store.
func try(f func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case mistake:
			err = cause.err
		default:
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	f()
	return nil
}

// together runs steps concurrently, and waits for them.
func together(steps ...func()) {
	var all sync.WaitGroup
	errs := make([]error, len(steps))
	for i, step := range steps {
		all.Go(func() { errs[i] = try(step) })
	}
	all.Wait()
	check("among concurrent calls", cmp.Or(errs...))
}

// newValue returns a value so long that the whole data exceeds the usual buffers.
func (t *tester[S]) newValue() string {
	t.serial++
	return "value" + strconv.Itoa(t.serial) + strings.Repeat("x", 4000)
}

func (t *tester[S]) newPath() string {
	t.serial++
	return filepath.Join(t.root, strconv.Itoa(t.serial))
}

// openIn opens r in a directory, where it must have the position r.at.
func (t *tester[S]) openIn(r *replica[S], dir string) {
	opened, err := t.open(dir)
	check("open", err)
	store, ok := opened.(S)
	if !ok {
		fail("open returns a %T, but get and put take a %T", opened, store)
	}
	*r = replica[S]{store: store, dir: dir, at: r.at}
	t.stores = append(t.stores, r)
	t.expect(r, r.at)
}

func (t *tester[S]) close(r *replica[S]) {
	if !r.closed {
		r.closed = true
		check("Close", r.store.Close())
	}
}

func (t *tester[S]) closeAll() (err error) {
	for _, r := range t.stores {
		err = cmp.Or(err, try(func() { t.close(r) }))
	}
	t.stores = nil
	return err
}

func (t *tester[S]) reopen(r *replica[S], dir string) {
	t.close(r)
	if dir != r.dir {
		check("move the directory", os.Rename(r.dir, dir))
	}
	t.openIn(r, dir)
}

// crash checks the files that a killed process would leave.
func (t *tester[S]) crash(r *replica[S]) {
	dir := t.newPath()
	if os.CopyFS(dir, os.DirFS(r.dir)) != nil {
		return // the store may be removing files in the background
	}
	before := t.doing
	t.doing = "opening a copy of an open store's files, as after a crash (each write must be in the directory at once)"
	t.openIn(&replica[S]{at: r.at}, dir)
	t.doing = before
}

func (t *tester[S]) newStore() *replica[S] {
	t.doing = "opening a new store, which must be empty"
	dir := t.newPath()
	check("create the directory", os.Mkdir(dir, 0o700))
	r := new(replica[S])
	t.openIn(r, dir)
	return r
}

func (t *tester[S]) newPrimary() *replica[S] {
	r := t.newStore()
	t.doing = "the first Lead"
	t.lead(r)
	t.fullCopy(r) // the replicas of a new shard get no data but the position
	t.doing = "writing new keys"
	t.fill(r)
	t.expect(r, r.at)
	return r
}

// fill writes all keys but the last.
func (t *tester[S]) fill(r *replica[S]) {
	for key := range keyCount - 1 {
		t.write(r, key, t.newValue())
	}
}

func (t *tester[S]) lead(r *replica[S]) {
	t.token += 7
	check("Lead", r.store.Lead(t.token))
	t.record(r, "Lead", t.token, t.history[r.at])
	t.expect(r, r.at)
}

func (t *tester[S]) write(r *replica[S], key int, value string) {
	want := t.history[r.at]
	want[key] = value
	check("put", t.put(r.store, keyName(key), value))
	t.record(r, "put", r.at.Token, want)
}

func (t *tester[S]) delete(r *replica[S], key int) {
	if t.remove == nil {
		return
	}
	want := t.history[r.at]
	want[key] = ""
	check("remove", t.remove(r.store, keyName(key)))
	t.record(r, "remove", r.at.Token, want)
}

// record checks the position after a write, and adds it to the history.
func (t *tester[S]) record(r *replica[S], call string, token placement.Token, want contents) {
	at := t.position(r)
	if at.Token != token {
		fail("after %s, the token is %d: want %d", call, at.Token, token)
	}
	if at.Offset <= r.at.Offset {
		fail("%s does not raise the offset: it was %d, and is %d", call, r.at.Offset, at.Offset)
	}
	r.at = at
	t.history[at] = want
}

func (t *tester[S]) position(r *replica[S]) placement.Position {
	at, err := r.store.Position()
	check("Position", err)
	return at
}

// expect checks that a store has a position, and the data that belongs to it.
func (t *tester[S]) expect(r *replica[S], at placement.Position) {
	r.at = t.position(r)
	if r.at != at {
		fail("the store has token %d and offset %d: want %d and %d", r.at.Token, r.at.Offset, at.Token, at.Offset)
	}
	values, ok := t.history[at]
	if !ok {
		fail("the store has token %d and offset %d, which the primary had after no write", at.Token, at.Offset)
	}
	for key, want := range values {
		got, err := t.get(r.store, keyName(key))
		if want == "" {
			check(`get must return "" and no error for a missing key`, err)
		}
		check("get", err)
		if got != want {
			fail("at offset %d, %s has %s: want %s", at.Offset, keyName(key), describe(got), describe(want))
		}
	}
}

func describe(value string) string {
	if value == "" {
		return "no value"
	}
	return fmt.Sprintf("%.12q (%d bytes)", value, len(value))
}

func (t *tester[S]) send(from *replica[S], since uint64) []byte {
	var sent bytes.Buffer
	check(fmt.Sprint("Send since ", since), from.store.Send(&sent, since))
	return sent.Bytes()
}

// receive uses a reader that returns fewer bytes than it is asked for, as the network does.
func (t *tester[S]) receive(to *replica[S], sent []byte) {
	since := to.at.Offset
	check(fmt.Sprint("Receive since ", since), to.store.Receive(iotest.HalfReader(bytes.NewReader(sent)), since))
	if since == 0 {
		to.at = t.position(to)
		t.reopen(to, t.newPath())
	}
}

func (t *tester[S]) catchUp(to, from *replica[S]) {
	if to.at != from.at {
		t.receive(to, t.send(from, to.at.Offset))
		t.expect(to, from.at)
	}
}

func (t *tester[S]) fullCopy(from *replica[S]) *replica[S] {
	to := t.newStore()
	t.doing = "making a full copy, and reopening it in a moved directory"
	t.catchUp(to, from)
	return to
}
