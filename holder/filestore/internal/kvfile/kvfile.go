package kvfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"unsafe"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// bucket has a name of eight bytes. With another length, bbolt would copy the values of a tiny
// bucket to align them, and [DB.Find] could not compute their offsets.
const bucket = "contents"

// ErrDamaged is wrapped by all errors from the moment that the file is found damaged, or a write
// has failed for another reason than a full disk, until [DB.Repair] succeeds.
var ErrDamaged = errors.New("the file is unusable until it has been repaired")

// Change sets or deletes a key.
type Change struct {
	Key, Value []byte
	Delete     bool
}

// Config configures a [DB]. All fields are required.
type Config struct {
	// Room returns an error unless a second file of that size may be written.
	Room func(sizeBytes int64) error
	// Intact reports whether a value is valid for its key. It is asked about the entries that a
	// repair finds outside the tree.
	Intact func(key, value []byte) bool
	// SetAside is called when a damaged file has been replaced. It is kept at the given path.
	SetAside func(path string, damage error)
}

// DB is an open file. Its locks are taken in the order of the fields.
type DB struct {
	cfg  Config
	path string

	rewriting sync.Mutex // held by Repair and Compact

	writing sync.Mutex      // held during a commit
	changed map[string]bool // keys written since Compact began; nil if it is not running
	trimmed bool            // nothing has been written since Trim

	// reading is held during a read. bbolt reads through a memory map, and a goroutine that waits
	// for a page blocks its processor. So readers take turns, or a slow disk would stop the process.
	reading sync.Mutex
	bolt    *bbolt.DB   // replaced only under both locks; nil if there is no file yet, or after damage
	file    os.FileInfo // that bolt has open
	size    int64       // bytes that its pages take, used or free
	tx      int         // id of its last transaction
	damage  error

	queue sync.Mutex
	next  *batch // the writes that wait for the next commit
}

// batch is the writes of one transaction.
type batch struct {
	changes []Change
	done    chan struct{} // closed when err is set
	err     error
}

// Open opens the file at path, and repairs it if necessary. A missing file is created by the first
// write. The caller closes the DB.
func Open(path string, cfg Config) (*DB, error) {
	db := &DB{cfg: cfg, path: path}
	if err := db.Repair(); err != nil {
		return nil, err
	}
	return db, nil
}

// Close closes the file. The caller makes sure that no call is running.
func (db *DB) Close() error {
	bolt, stuck := db.bolt, errors.Is(db.damage, errStuck)
	db.bolt, db.damage = nil, os.ErrClosed
	if bolt == nil || stuck {
		return nil
	}
	return bolt.Close()
}

// Write makes all changes at once, and returns when they are on disk. After an error they may
// or may not have been made.
func (db *DB) Write(changes ...Change) error {
	db.queue.Lock()
	first := db.next == nil
	if first {
		db.next = &batch{done: make(chan struct{})}
	}
	b := db.next
	b.changes = append(b.changes, changes...)
	db.queue.Unlock()
	if !first {
		<-b.done
		return b.err
	}
	defer close(b.done)
	db.writing.Lock() // others join the batch meanwhile
	defer db.writing.Unlock()
	db.queue.Lock()
	db.next = nil
	db.queue.Unlock()
	b.err = db.commit(b.changes)
	return b.err
}

// commit writes a batch. The caller holds db.writing.
func (db *DB) commit(changes []Change) error {
	if err := db.Check(); err != nil {
		return err
	}
	if db.bolt == nil {
		if err := db.create(); err != nil {
			return err
		}
	}
	if db.changed != nil {
		for _, c := range changes {
			db.changed[string(c.Key)] = true
		}
	}
	db.trimmed = false
	err := update(db.bolt, changes)
	db.reading.Lock()
	defer db.reading.Unlock()
	tx, failed := db.lastTx()
	switch {
	case failed != nil:
		return db.fail(failed)
	case err == nil:
		db.tx++
		return nil
	case diskerr.Full(err) && tx == db.tx: // otherwise the last sync failed
		return err
	}
	return db.fail(err)
}

// lastTx returns the id of the transaction that bbolt sees as the last, and updates db.size. The
// caller holds db.reading.
func (db *DB) lastTx() (id int, err error) {
	err = transact(db.bolt, false, func(tx *bbolt.Tx) error {
		id, db.size = tx.ID(), tx.Size()
		return nil
	})
	return id, err
}

// update commits changes.
func update(bolt *bbolt.DB, changes []Change) error {
	return transact(bolt, true, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists([]byte(bucket))
		for i := 0; i < len(changes) && err == nil; i++ {
			if c := changes[i]; c.Delete {
				err = b.Delete(c.Key)
			} else {
				err = b.Put(c.Key, c.Value)
			}
		}
		if err != nil {
			return err
		}
		return tx.Commit()
	})
}

// errStuck marks a panic after which bbolt may still hold its locks.
var errStuck = errors.New("the first pages are damaged or cannot be read")

// transact runs f in a transaction. bbolt panics at a damaged page, and a page that cannot be read
// is a memory fault. Both become errors.
func transact(bolt *bbolt.DB, write bool, f func(*bbolt.Tx) error) (err error) {
	cause := errStuck
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", cause, p)
		}
	}()
	tx, err := bolt.Begin(write)
	if err != nil {
		return err
	}
	defer func() {
		_ = tx.Rollback() // fails only after a commit
		cause = errors.New("a page is damaged or cannot be read")
	}()
	return f(tx)
}

// Check returns an error that wraps [ErrDamaged] if the file needs a repair. It is quick, and
// does not find damaged pages that nobody has read.
func (db *DB) Check() error {
	db.reading.Lock()
	defer db.reading.Unlock()
	return db.check()
}

func (db *DB) check() error {
	if db.damage != nil {
		return db.fail(nil)
	}
	switch now, err := os.Stat(db.path); {
	case db.bolt == nil && errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return db.fail(err)
	case db.bolt == nil || !os.SameFile(now, db.file) || now.Size() < db.size:
		return db.fail(errors.New("it was replaced or truncated"))
	}
	tx, err := db.lastTx()
	if err == nil && tx < db.tx {
		err = errors.New("its last transaction is lost")
	}
	return db.fail(err)
}

// fail records err as damage unless it is nil, and returns the first damage. The caller holds
// db.reading.
func (db *DB) fail(err error) error {
	if db.damage == nil || errors.Is(err, errStuck) {
		db.damage = err
	}
	if db.damage == nil {
		return nil
	}
	// Not %w for the cause: a missing file must not look like a missing key.
	return fmt.Errorf("%s: %w: %s", db.path, ErrDamaged, db.damage.Error())
}

// Scan calls visit for the entries from a key on, in order, until it returns false. The slices are
// valid only during the call, in which the DB must not be used.
func (db *DB) Scan(from []byte, visit func(key, value []byte) bool) error {
	db.reading.Lock()
	defer db.reading.Unlock()
	if err := db.check(); err != nil || db.bolt == nil {
		return err
	}
	return db.fail(transact(db.bolt, false, func(tx *bbolt.Tx) error {
		c := tx.Bucket([]byte(bucket)).Cursor()
		for key, value := c.Seek(from); key != nil && visit(key, value); {
			key, value = c.Next()
		}
		return nil
	}))
}

// Get returns the value of a key, or an error that wraps os.ErrNotExist.
func (db *DB) Get(key []byte) (value []byte, err error) {
	err = db.Find(key, func(v []byte, _ int64) { value = bytes.Clone(v) })
	return value, err
}

// Find is like Get, but passes the value to use, with its offset in the file. Both are valid only
// during the call, in which the DB must not be used.
func (db *DB) Find(key []byte, use func(value []byte, offset int64)) error {
	found := false
	err := db.Scan(key, func(k, value []byte) bool {
		if found = bytes.Equal(k, key); found { // the value follows its key
			use(value, int64(uintptr(unsafe.Pointer(unsafe.SliceData(k)))-db.bolt.Info().Data)+int64(len(k)))
		}
		return false
	})
	if err == nil && !found {
		return fmt.Errorf("%s has no key %q: %w", db.path, key, os.ErrNotExist)
	}
	return err
}
