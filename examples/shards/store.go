package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

var (
	errNotFound = errors.New("no such key")
	errDamaged  = errors.New("the data is damaged")
)

const (
	dbFile      = "shard.db"
	journalFile = "journal" // changes that a replica has received, and has not yet applied in full
)

// A transaction holds its changes in memory, and its time grows with the square of their number. So a replica applies
// many changes in batches.
const (
	batchChangesMax = 2000
	batchBytesMax   = 8 << 20
)

// store is one copy of a shard, in a bbolt file. It implements [shard.Store], and knows nothing of roles or nodes.
type store struct {
	db  *bbolt.DB
	dir string
}

// The file has four buckets. Each write has a number, its offset, so that a replica can ask for the later ones.
var (
	valuesBucket   = []byte("values")   // key → the offset of its last write, followed by the value
	deletedBucket  = []byte("deleted")  // key → the offset of its deletion
	changesBucket  = []byte("changes")  // either offset → key
	positionBucket = []byte("position") // tokenKey and offsetKey → number
	buckets        = [][]byte{valuesBucket, deletedBucket, changesBucket, positionBucket}
	tokenKey       = []byte("token")
	offsetKey      = []byte("offset")
)

// change is the last write of a key. A deletion has no Key, and names the key in Value. So a node that knows no
// deletions refuses it, and does not take it for an empty value.
type change struct {
	Offset     uint64
	Key, Value []byte
}

func openStore(dir string) (opened shard.Store, err error) {
	// When bbolt has to map more of the file, all writes wait for the readers, and Send can be a slow one.
	options := &bbolt.Options{InitialMmapSize: 1 << 30, Timeout: time.Second}
	db, err := bbolt.Open(filepath.Join(dir, dbFile), 0o600, options)
	if err != nil {
		return nil, err
	}
	defer func() {
		if opened == nil { // also after a panic
			db.Close()
		}
	}()
	db.AllocSize = 256 << 10 // otherwise even an empty shard has 16 MiB
	if err := db.Update(createBuckets); err != nil {
		return nil, err
	}
	s := &store{db, dir}
	if _, err := s.applyJournal(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *store) get(key string) (value []byte, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		stored := tx.Bucket(valuesBucket).Get([]byte(key))
		if stored == nil {
			return errNotFound
		}
		value = bytes.Clone(stored[numberBytes:])
		return nil
	})
	return value, err
}

func (s *store) put(key string, value []byte) error {
	return s.commit(change{Key: []byte(key), Value: value})
}

func (s *store) delete(key string) error { return s.commit(change{Value: []byte(key)}) }

// commit stores a client's change under the next offset.
func (s *store) commit(c change) error {
	return s.db.Update(func(tx *bbolt.Tx) error {
		at := position(tx)
		at.Offset++
		c.Offset = at.Offset
		if err := apply(tx, c); err != nil {
			return err
		}
		return setPosition(tx, at)
	})
}

// Position returns the position of the last write.
func (s *store) Position() (at placement.Position, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		at = position(tx)
		return nil
	})
	return at, err
}

// Lead writes the token of a new primary.
func (s *store) Lead(token placement.Token) error {
	if err := s.requireNoJournal(); err != nil {
		return err
	}
	return s.db.Update(func(tx *bbolt.Tx) error {
		return setPosition(tx, placement.Position{Token: token, Offset: position(tx).Offset + 1})
	})
}

// Send writes the position, and then each change after since.
func (s *store) Send(w io.Writer, since uint64) error {
	return s.db.View(func(tx *bbolt.Tx) error {
		out := gob.NewEncoder(w)
		if err := out.Encode(position(tx)); err != nil {
			return err
		}
		values := tx.Bucket(valuesBucket)
		deleted := tx.Bucket(deletedBucket)
		changes := tx.Bucket(changesBucket).Cursor()
		for offset, key := changes.Seek(encode(since + 1)); offset != nil; offset, key = changes.Next() {
			var c change
			switch stored := values.Get(key); {
			case bytes.HasPrefix(stored, offset):
				c = change{decode(offset), key, stored[numberBytes:]}
			case bytes.Equal(deleted.Get(key), offset):
				c = change{decode(offset), nil, key}
			default:
				return fmt.Errorf("%w: change %d is missing", errDamaged, decode(offset))
			}
			if err := out.Encode(c); err != nil {
				return err
			}
		}
		return nil
	})
}

// Receive stores what Send has written.
func (s *store) Receive(r io.Reader, since uint64) error {
	if since == 0 { // a full copy is thrown away after a failure, so it needs no journal
		if err := s.db.Update(deleteAll); err != nil {
			return err
		}
		return s.applyStream(r)
	}
	if err := s.requireNoJournal(); err != nil {
		return err
	}
	var head bytes.Buffer
	in := stream{decoder: gob.NewDecoder(io.TeeReader(r, &head))}
	if err := in.readBatch(); err != nil {
		return err
	}
	if in.ended {
		return s.db.Update(in.applyBatch)
	}
	// Several batches must take effect together. With a journal, openStore can finish them after a crash.
	if err := writeFile(filepath.Join(s.dir, journalFile), io.MultiReader(&head, r)); err != nil {
		return err
	}
	_, err := s.applyJournal()
	return err
}

// Close closes the file.
func (s *store) Close() error { return s.db.Close() }

// applyJournal applies and removes the journal, if there is one. It can be repeated.
func (s *store) applyJournal() (found bool, err error) {
	journal, err := os.Open(filepath.Join(s.dir, journalFile))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer journal.Close()
	if err := s.applyStream(journal); err != nil {
		return true, err
	}
	return true, os.Remove(journal.Name())
}

// requireNoJournal finishes a Receive that has failed halfway, as on a full disk. It then returns an error, because
// its caller relies on the earlier position.
func (s *store) requireNoJournal() error {
	found, err := s.applyJournal()
	if found && err == nil {
		return errors.New("the store had to apply earlier changes first: try again")
	}
	return err
}

func (s *store) applyStream(r io.Reader) error {
	in := stream{decoder: gob.NewDecoder(r)}
	for !in.ended {
		if err := in.readBatch(); err != nil {
			return err
		}
		if err := s.db.Update(in.applyBatch); err != nil {
			return err
		}
	}
	return nil
}

// stream reads what Send has written.
type stream struct {
	decoder *gob.Decoder
	at      *placement.Position // of the sender
	batch   []change
	ended   bool // batch is the last one
}

var errStream = errors.New("cannot read the changes")

func (in *stream) readBatch() error {
	if in.at == nil {
		if err := in.decoder.Decode(&in.at); err != nil {
			return fmt.Errorf("%w: %w", errStream, err)
		}
	}
	in.batch = nil
	for size := 0; size < batchBytesMax && len(in.batch) < batchChangesMax; {
		var c change
		switch err := in.decoder.Decode(&c); {
		case errors.Is(err, io.EOF):
			in.ended = true
			return nil
		case err != nil:
			return fmt.Errorf("%w: %w", errStream, err)
		}
		in.batch = append(in.batch, c)
		size += len(c.Key) + len(c.Value)
	}
	return nil
}

func (in *stream) applyBatch(tx *bbolt.Tx) error {
	if position(tx).Offset >= in.at.Offset { // a crash has undone the removal of a journal
		return nil
	}
	for _, c := range in.batch {
		if err := apply(tx, c); err != nil {
			return err
		}
	}
	if !in.ended {
		return nil
	}
	return setPosition(tx, *in.at)
}

// apply stores a change, and forgets the one that it replaces.
func apply(tx *bbolt.Tx, c change) error {
	values := tx.Bucket(valuesBucket)
	deleted := tx.Bucket(deletedBucket)
	changes := tx.Bucket(changesBucket)
	target := values
	if c.Key == nil {
		target = deleted
		c = change{Offset: c.Offset, Key: c.Value}
	}
	for _, b := range []*bbolt.Bucket{values, deleted} {
		if old := b.Get(c.Key); old != nil {
			if err := errors.Join(changes.Delete(old[:numberBytes]), b.Delete(c.Key)); err != nil {
				return err
			}
		}
	}
	if err := changes.Put(encode(c.Offset), c.Key); err != nil {
		return err
	}
	return target.Put(c.Key, append(encode(c.Offset), c.Value...))
}

func position(tx *bbolt.Tx) placement.Position {
	b := tx.Bucket(positionBucket)
	return placement.Position{Token: decode(b.Get(tokenKey)), Offset: decode(b.Get(offsetKey))}
}

func setPosition(tx *bbolt.Tx, at placement.Position) error {
	b := tx.Bucket(positionBucket)
	return errors.Join(b.Put(tokenKey, encode(at.Token)), b.Put(offsetKey, encode(at.Offset)))
}

func createBuckets(tx *bbolt.Tx) error {
	for _, name := range buckets {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

func deleteAll(tx *bbolt.Tx) (err error) {
	for _, name := range buckets {
		err = errors.Join(err, tx.DeleteBucket(name))
	}
	return errors.Join(err, createBuckets(tx))
}

// writeFile puts all of r on disk under a path, or nothing.
func writeFile(path string, r io.Reader) error {
	f, err := os.OpenFile(path+".part", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := io.Copy(f, r); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

const numberBytes = 8

// encode returns bytes that sort like the numbers.
func encode(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// decode takes a missing number for 0.
func decode(b []byte) uint64 {
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}
