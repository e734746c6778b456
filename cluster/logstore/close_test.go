package logstore

import (
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// If the first pages of an open log are overwritten, bolt panics while it holds its locks. Whichever
// call notices that, the store must fail, and Close must return.
func TestCloseAfterDamage(t *testing.T) {
	for name, call := range map[string]func(*Store) error{
		"append": func(s *Store) error { return s.StoreLogs(entries(2, 2)) },
		"read":   func(s *Store) error { return s.GetLog(1, new(raft.Log)) },
		"range":  func(s *Store) error { _, err := s.LastIndex(); return err },
	} {
		s := open(t, Config{})
		if err := s.StoreLogs(entries(1, 1)); err != nil {
			t.Fatal(err)
		}
		file, err := os.OpenFile(s.path, os.O_WRONLY, 0)
		if err == nil {
			_, err = file.Write(make([]byte, 2*os.Getpagesize()))
			file.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := call(s); err == nil || s.Err() == nil {
			t.Errorf("%s: %v; the store's error is %v", name, err, s.Err())
		}
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		select {
		case <-closed:
		case <-time.After(time.Minute):
			t.Fatalf("%s: Close hangs", name)
		}
	}
}
