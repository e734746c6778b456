package kit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// A child must run until it is told to stop, write to its log, and be reported with the way
// it ended. The child is this test's binary.
//
//race:sample
func TestSpawner(t *testing.T) {
	s := NewSpawner()
	defer s.Close()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "log")
	deaths := make(chan *Child, 1)
	c, err := s.Start(ChildConfig{
		Name: "n1", Deaths: deaths, Exe: exe, Args: []string{"it's", "a b", ""}, Log: log, Environ: []string{"HOLD_STILL=1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for { // its first word
		if text, err := os.ReadFile(log); err != nil || strings.Contains(string(text), "here") {
			if err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	select {
	case <-c.ended:
		t.Fatal("it has ended by itself")
	default:
	}
	c.Terminate()
	if died := <-deaths; died != c || c.State != "signal: terminated" {
		t.Errorf("%s: %q; want terminated", died.Name, c.State)
	}
	c.Terminate() // of one that is gone does nothing
	if got, want := c.CommandLine(), exe+` 'it'\''s' 'a b' ''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if _, err := s.Start(ChildConfig{Exe: "/does/not/exist", Log: log}); err == nil {
		t.Error("a program that is not there starts")
	}
}

func TestMain(m *testing.M) {
	if os.Getenv("HOLD_STILL") != "" { // the child of TestSpawner
		fmt.Println("here")
		<-time.After(time.Hour) // without a timer, Go would report a deadlock and exit
	}
	goleak.VerifyTestMain(m)
}
