package supervise

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
)

// superviseName makes the test binary a supervisor.
const superviseName = "supervise"

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == superviseName {
		if err := Main(os.Args[2], os.Args[3]); err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

// stubborn is a program with a grandchild that has left its process group, ignores SIGTERM and
// writes its id to the file "left". The id of the supervisor is in the file "boss".
const stubborn = `setsid sh -c 'trap "" TERM; echo $$ >left.tmp; mv left.tmp left; while :; do sleep 1; done' &
echo $PPID >boss; while [ ! -e left ]; do sleep 0.01; done; `

// shop is a directory in which programs run.
type shop struct {
	t   *testing.T
	dir string
}

// run runs a program once. now ends as if the agent died.
func (s *shop) run(ctx, now context.Context, command string) (status string, gone bool) {
	s.t.Helper()
	desk := NewDesk(DeskConfig{Awake: awake.Clock()})
	r := Runner{
		Command: "cd " + s.dir + " && { " + command + "\n}", Supervisor: []string{superviseName}, DataDir: s.dir,
		Environ: os.Environ(), Output: os.Stderr, Desk: desk, Logger: slog.New(slog.DiscardHandler),
	}
	desk.Started()
	return r.once(ctx, now)
}

// wait waits until a program has written a file, and returns the number in it.
func (s *shop) wait(name string) int {
	s.t.Helper()
	for {
		text, err := os.ReadFile(filepath.Join(s.dir, name))
		if n, bad := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && bad == nil {
			return n
		}
		select {
		case <-s.t.Context().Done():
			s.t.Fatalf("no file %s", name)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// left reports whether the grandchild of the program lives. A process that has ended has no
// environment, even if nobody has waited for it yet.
func (s *shop) left() bool {
	s.t.Helper()
	environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", s.wait("left")))
	return len(environ) > 0
}

// recorded checks what the next agent will find.
func (s *shop) recorded(ended bool) {
	s.t.Helper()
	lock, err := datadir.LockProgram(s.dir)
	if err != nil {
		s.t.Fatal(err)
	}
	defer lock.Close()
	if last, err := lock.Last(); err != nil || last.Ended != ended || last.Boot != awake.BootID() {
		s.t.Errorf("recorded %+v, %v; want ended %t", last, err, ended)
	}
}

// When a program ends, is stopped, or loses its agent, none of its processes may be left, and
// that is recorded: also not one that has left its process group and ignores SIGTERM.
func TestNothingIsLeft(t *testing.T) {
	for _, c := range []struct{ name, command, status string }{
		{"the program ends", stubborn + "exit 3", "exit status 3"},
		{"the program is stopped", stubborn + "trap 'exit 4' TERM; echo 1 >ready; while :; do sleep 0.01; done", "exit status 4"},
		{"the agent dies", stubborn + "trap '' TERM; echo 1 >ready; while :; do sleep 1; done", "killed by signal killed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &shop{t, t.TempDir()}
			ctx, end := context.WithCancel(t.Context())
			now, endNow := context.WithCancel(t.Context())
			defer endNow()
			defer end()
			switch c.name {
			case "the program is stopped":
				go func() { s.wait("ready"); end() }()
			case "the agent dies":
				go func() { s.wait("ready"); endNow() }()
			}
			status, gone := s.run(ctx, now, c.command)
			if status != c.status || !gone || s.left() {
				t.Errorf("%s, gone %t, left %t; want %s and nothing left", status, gone, s.left(), c.status)
			}
			s.recorded(true)
		})
	}
}

// A program must get time to end after SIGTERM, although the shell that has started it dies at
// once. It gets no more time if the agent dies meanwhile.
func TestProgramOutlivesItsShell(t *testing.T) {
	for _, agentDies := range []bool{false, true} {
		s := &shop{t, t.TempDir()}
		ctx, end := context.WithCancel(t.Context())
		now, endNow := context.WithCancel(t.Context())
		go func() { s.wait("ready"); end() }()
		work := "sleep 0.2"
		if agentDies {
			work = "sleep 8"
			go func() { s.wait("saving"); endNow() }()
		}
		s.run(ctx, now, `sh -c 'trap "echo 1 >saving; `+work+`; echo 1 >saved; exit" TERM; echo 1 >ready; while :; do sleep 0.01; done'; true`)
		if _, err := os.Stat(filepath.Join(s.dir, "saved")); (err != nil) != agentDies {
			t.Errorf("the agent dies: %t; the program's last file: %v", agentDies, err)
		}
		endNow()
	}
}

// An adapter gets time to end if somebody else's SIGTERM or SIGHUP ends its shell, also when the agent stops meanwhile.
// It gets none after another signal, and nor does another program, whose chains wait for its end.
func TestAdapterOutlivesItsShell(t *testing.T) {
	for _, c := range []struct {
		adapter, signal string
		saves           bool
	}{{"1", "TERM", true}, {"1", "HUP", true}, {"1", "KILL", false}, {"", "TERM", false}} {
		t.Setenv(adapterVariable, c.adapter)
		s := &shop{t, t.TempDir()}
		ctx, end := context.WithCancel(t.Context())
		if c.saves {
			go func() { s.wait("saving"); end() }()
		}
		s.run(ctx, t.Context(), `sh -c 'trap "echo 1 >saving; sleep 0.2; echo 1 >saved; exit" TERM
			kill -`+c.signal+` $PPID; while :; do sleep 0.01; done'; true`)
		end()
		if _, err := os.Stat(filepath.Join(s.dir, "saved")); (err == nil) != c.saves {
			t.Errorf("%+v: the program's last file: %v", c, err)
		}
	}
}

// If the supervisor itself is killed, nobody may claim that the program has ended. The next
// supervisor first kills what is left of it.
func TestSupervisorDies(t *testing.T) {
	s := &shop{t, t.TempDir()}
	go func() {
		s.wait("left")
		_ = syscall.Kill(s.wait("boss"), syscall.SIGKILL)
	}()
	status, gone := s.run(t.Context(), t.Context(), stubborn+"while :; do sleep 1; done")
	if gone || !s.left() {
		t.Fatalf("%s: gone %t, left %t; the test needs a process that is left", status, gone, s.left())
	}
	s.recorded(false)
	if status, gone = s.run(t.Context(), t.Context(), "true"); status != "exit status 0" || !gone || s.left() {
		t.Errorf("the next program: %s, gone %t; left of the first one: %t", status, gone, s.left())
	}
	s.recorded(true)
}
