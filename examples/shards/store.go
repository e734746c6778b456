package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"io"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

var errNotFound = errors.New("no such key")

// store is one copy of a shard, in a bbolt file. It implements [shard.Store], and knows nothing of roles or nodes.
type store struct{ db *bbolt.DB }

// The file has three buckets. Each write has a number, its offset, so that a replica can ask for the later ones.
var (
	valuesBucket   = []byte("values")   // key → the offset of its last write, followed by the value
	changesBucket  = []byte("changes")  // that offset → key
	positionBucket = []byte("position") // tokenKey and offsetKey → number
	tokenKey       = []byte("token")
	offsetKey      = []byte("offset")
)

// change is the last write of a key.
type change struct {
	Offset     uint64
	Key, Value []byte
}

func openStore(dir string) (shard.Store, error) {
	// When bbolt has to map more of the file, all writes wait for the readers, and Send can be a slow one.
	options := &bbolt.Options{InitialMmapSize: 1 << 30, Timeout: time.Second}
	db, err := bbolt.Open(filepath.Join(dir, "shard.db"), 0o600, options)
	if err != nil {
		return nil, err
	}
	db.AllocSize = 256 << 10 // otherwise even an empty shard has 16 MiB
	if err := db.Update(createBuckets); err != nil {
		db.Close()
		return nil, err
	}
	return &store{db}, nil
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
	return s.db.Update(func(tx *bbolt.Tx) error {
		at := position(tx)
		at.Offset++
		if err := apply(tx, change{at.Offset, []byte(key), value}); err != nil {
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
		changes := tx.Bucket(changesBucket).Cursor()
		for offset, key := changes.Seek(encode(since + 1)); offset != nil; offset, key = changes.Next() {
			if err := out.Encode(change{decode(offset), key, values.Get(key)[numberBytes:]}); err != nil {
				return err
			}
		}
		return nil
	})
}

// Receive stores what Send has written.
func (s *store) Receive(r io.Reader, since uint64) error {
	return s.db.Update(func(tx *bbolt.Tx) error {
		if since == 0 {
			if err := deleteAll(tx); err != nil {
				return err
			}
		}
		in := gob.NewDecoder(r)
		var at placement.Position
		if err := in.Decode(&at); err != nil {
			return err
		}
		for {
			var c change
			switch err := in.Decode(&c); {
			case errors.Is(err, io.EOF):
				return setPosition(tx, at)
			case err != nil:
				return err
			}
			if err := apply(tx, c); err != nil {
				return err
			}
		}
	})
}

// Close closes the file.
func (s *store) Close() error { return s.db.Close() }

// apply stores a change, and forgets the one that it replaces.
func apply(tx *bbolt.Tx, c change) error {
	values := tx.Bucket(valuesBucket)
	changes := tx.Bucket(changesBucket)
	if old := values.Get(c.Key); old != nil {
		if err := changes.Delete(old[:numberBytes]); err != nil {
			return err
		}
	}
	if err := changes.Put(encode(c.Offset), c.Key); err != nil {
		return err
	}
	return values.Put(c.Key, append(encode(c.Offset), c.Value...))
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
	for _, name := range [][]byte{valuesBucket, changesBucket, positionBucket} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

func deleteAll(tx *bbolt.Tx) error {
	return errors.Join(tx.DeleteBucket(valuesBucket), tx.DeleteBucket(changesBucket), createBuckets(tx))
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
