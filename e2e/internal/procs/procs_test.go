package procs

import (
	"testing"
	"time"
)

// verdict notes a failure instead of reporting it.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }

// A test must fail if a process logs something alarming, or does not end in time.
func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		script string
		limit  time.Duration
		fails  bool
	}{
		{"echo no panic: all is well", Patience, false},
		{"echo; echo panic: nil map >&2", Patience, true},
		{"echo ERROR replicas differ", Patience, true},
		{"exec sleep 60", time.Millisecond, true},
	} {
		var v verdict
		t.Run("", func(t *testing.T) {
			v.TB = t
			cmd := Command("", "sh", "-c", c.script)
			cmd.Dir = t.TempDir() // for a core dump
			Start(&v, Spec{Cmd: cmd}).Wait(c.limit)
		})
		if v.failed != c.fails {
			t.Errorf("%s: failed = %t", c.script, v.failed)
		}
	}
}

// A process keeps its environment, whether inherited or given, and sees an idle machine.
func TestProcessesSeeIdleMachine(t *testing.T) {
	t.Setenv("WORD", "inherited")
	for word, env := range map[string][]string{"inherited": nil, "given": {"WORD=given"}} {
		cmd := Command("", "sh", "-c", `read load <"$HOST_PROC/loadavg"; echo "$WORD $load"`)
		cmd.Env = env
		p := Start(t, Spec{Cmd: cmd})
		p.Succeeds()
		if want := word + " " + IdleLoad; p.Output() != want {
			t.Errorf("the process printed %q, want %q", p.Output(), want)
		}
	}
}
