package shardtest_test

import (
	"encoding/gob"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
	"github.com/holdfast-cluster/holdfast/shard/shardtest"
)

// TestStore passes correct stores of several styles, and names each planted mistake.
func TestVerdicts(t *testing.T) {
	for trait, want := range map[string]string{
		"sends changes":    "",
		"sends everything": "",
		"sends its file":   "",
		"has no deletes":   "",
		"skips offsets":    "",

		"overwrites keep their offset": "replicating an overwrite",
		"deletes leave no marker":      "replicating a delete",
		"merges everything":            "replicating a delete",
		"deletes are no write":         "remove does not raise the offset",
		"Lead is no write":             "Lead does not raise the offset",
		"cuts the token":               "after Lead, the token is",
		"keeps its token":              "replicating a Lead",
		"saves writes at Close":        "as after a crash",
		"saves beside its directory":   "moved directory",
		"forgets received offsets":     "sends on the changes",
		"full copies lack markers":     "were in its full copy",
		"merges a full copy":           "a copy that was ahead",
		"reads its data late":          "one moment",
		"locks during Send":            "hold no lock",
		"receives in place":            "one transaction",
		"ignores the reader's error":   "Receive ignores",
		"ignores the writer's error":   "Send ignores",
		"panics":                       "panic: planted",
	} {
		t.Run(trait, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				remove := func(s *store, key string) error { return s.put(key, "") }
				if trait == "has no deletes" {
					remove = nil
				}
				open := func(dir string) (shard.Store, error) { return openStore(dir, trait) }
				err := shardtest.TestStore(t.TempDir(), open, (*store).get, (*store).put, remove)
				if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
					t.Errorf("got %v, want %q", err, want)
				}
			})
		})
	}
}

// store is correct, unless its trait is a mistake.
type store struct {
	trait, path string
	mu          chan struct{} // a mutex would stop the time of the bubble
	At          placement.Position
	Rows        map[string]row
}

type row struct {
	Key, Value string
	Offset     uint64
}

func openStore(dir, trait string) (*store, error) {
	s := &store{trait: trait, path: filepath.Join(dir, "rows"), mu: make(chan struct{}, 1), Rows: map[string]row{}}
	if trait == "saves beside its directory" {
		s.path = dir + ".rows"
	}
	f, err := os.Open(s.path)
	if err != nil {
		err := s.save()
		return s, err
	}
	defer f.Close()
	return s, gob.NewDecoder(f).Decode(s)
}

func (s *store) lock() (unlock func()) {
	s.mu <- struct{}{}
	return func() { <-s.mu }
}

func (s *store) save() error {
	os.Remove(s.path) // Send may still read it
	f, err := os.Create(s.path)
	if err != nil {
		return err
	}
	defer f.Close()
	return gob.NewEncoder(f).Encode(s)
}

func (s *store) get(key string) (string, error) {
	defer s.lock()()
	return s.Rows[key].Value, nil
}

func (s *store) put(key, value string) error {
	defer s.lock()()
	old, exists := s.Rows[key]
	s.At.Offset++
	s.Rows[key] = row{key, value, s.At.Offset}
	switch {
	case s.trait == "skips offsets":
		s.At.Offset += 100
	case s.trait == "overwrites keep their offset" && exists:
		s.Rows[key] = row{key, value, old.Offset}
	case (s.trait == "deletes leave no marker" || strings.HasSuffix(s.trait, "everything")) && value == "":
		delete(s.Rows, key)
	case s.trait == "deletes are no write" && value == "":
		s.At.Offset--
	case s.trait == "saves writes at Close":
		return nil
	}
	return s.save()
}

func (s *store) Position() (placement.Position, error) {
	defer s.lock()()
	return s.At, nil
}

func (s *store) Lead(token placement.Token) error {
	defer s.lock()()
	s.At = placement.Position{Token: token, Offset: s.At.Offset + 1}
	switch s.trait {
	case "Lead is no write":
		s.At.Offset--
	case "cuts the token":
		s.At.Token = placement.Token(uint32(token))
	case "panics":
		panic("planted")
	}
	return s.save()
}

func (s *store) snapshot() (placement.Position, map[string]row) {
	defer s.lock()()
	return s.At, maps.Clone(s.Rows)
}

func (s *store) sendFile(w io.Writer) error {
	unlock := s.lock()
	f, err := os.Open(s.path)
	unlock()
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

func (s *store) Send(w io.Writer, since uint64) error {
	if s.trait == "sends its file" && since == 0 {
		return s.sendFile(w)
	}
	at, rows := s.snapshot()
	if s.trait == "locks during Send" {
		defer s.lock()()
	}
	out := gob.NewEncoder(w)
	err := out.Encode(at)
	if s.trait == "reads its data late" {
		_, rows = s.snapshot()
	}
	for _, r := range rows {
		if s.trait == "full copies lack markers" && since == 0 && r.Value == "" {
			continue
		}
		if r.Offset > since || strings.HasSuffix(s.trait, "everything") {
			err = errors.Join(err, out.Encode(r))
		}
	}
	if s.trait == "ignores the writer's error" {
		return nil
	}
	return err
}

func (s *store) Receive(r io.Reader, since uint64) error {
	defer s.lock()()
	in := gob.NewDecoder(r)
	if since == 0 && s.trait != "merges a full copy" {
		clear(s.Rows)
	}
	if s.trait == "sends its file" && since == 0 {
		return errors.Join(in.Decode(s), s.save())
	}
	rows := maps.Clone(s.Rows)
	var at placement.Position
	err := in.Decode(&at)
	switch {
	case s.trait == "sends everything":
		clear(rows)
	case s.trait == "receives in place":
		rows = s.Rows
	case s.trait == "keeps its token" && since > 0:
		at.Token = s.At.Token
	}
	for err == nil {
		var next row
		err = in.Decode(&next)
		if s.trait == "forgets received offsets" {
			next.Offset = 1
		}
		if err == nil {
			rows[next.Key] = next
		}
	}
	if !errors.Is(err, io.EOF) && s.trait != "ignores the reader's error" {
		return err
	}
	s.At = at
	s.Rows = rows
	return s.save()
}

func (s *store) Close() error { return s.save() }
