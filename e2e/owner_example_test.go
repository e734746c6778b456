//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

const ownerExample = "../examples/owner/owner.py"

func needPython(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") == "" {
		t.Skip("no python3 on this machine")
	}
}

// TestOwnerExampleWithPausedAgent: the agent of the example in Python is stopped by SIGSTOP. The
// example must stop acting before the next owner starts. All write to one file, which gives the order.
func TestOwnerExampleWithPausedAgent(t *testing.T) {
	needPython(t)
	file := filepath.Join(t.TempDir(), "acts")
	m := boot(t, 3, "--service", fmt.Sprintf("exec python3 %s >>%s", ownerExample, file))
	m.eventually(time.Minute, "the chain is created", func() error {
		_, err := m.any().PutChain(t.Context(), "room", api.Spec{Desired: new(3), Owned: new(true)})
		return err
	})
	m.eventually(time.Minute, "all copies are live", m.healthy)
	var words []string // "started" and "stopped"
	owner, token := 0, uint64(0)
	nextOwner := func(ask ...int) {
		t.Helper()
		m.eventually(time.Minute, "another owner acts", func() error {
			c, err := m.clients(ask...).Chain(t.Context(), "room")
			if err != nil || c.Owner == nil || c.Owner.Token <= token {
				return fmt.Errorf("it has none: %w", err)
			}
			acts, err := os.ReadFile(file)
			if !strings.Contains(string(acts), fmt.Sprintln("with token", c.Owner.Token)) {
				return fmt.Errorf("it has not started: %w", err)
			}
			words = slices.DeleteFunc(strings.Fields(string(acts)), func(w string) bool { return !strings.HasPrefix(w, "st") })
			token = c.Owner.Token
			_, err = fmt.Sscanf(c.Owner.Node, "n%d", &owner)
			return err
		})
	}
	nextOwner(1, 2, 3)
	m.process(owner).Signal(syscall.SIGSTOP)
	nextOwner(owner%3+1, (owner+1)%3+1)
	if len(slices.Compact(slices.Clone(words))) != len(words) {
		t.Errorf("two owners have acted at once: %q", words)
	}
}

// TestOwnerExampleWithBadAnswers: the example gets a chain, and then an answer that no agent can be
// made to give. The answer does not end before the example has printed what it must.
func TestOwnerExampleWithBadAnswers(t *testing.T) {
	needPython(t)
	grant := func(w io.Writer, token, validMS int) {
		fmt.Fprintf(w, `{"revision":%d,"valid_ms":%d,"owned":[{"chain":"room","token":%[1]d,"yield":false}]}`, token, validMS)
	}
	const started, stopped = "started room with token ", "stopped room"
	for name, c := range map[string]struct {
		answer func(w http.ResponseWriter, r *http.Request, number int)
		want   []string
	}{
		"trickles": {func(w http.ResponseWriter, r *http.Request, _ int) {
			for ; r.Context().Err() == nil; <-time.After(50 * time.Millisecond) {
				fmt.Fprint(w, " ")
				_ = http.NewResponseController(w).Flush()
			}
		}, []string{stopped}},
		"breaks off": {func(w http.ResponseWriter, _ *http.Request, _ int) {
			w.Header().Set("Content-Length", "100")
			fmt.Fprint(w, `{"revision":`)
		}, []string{stopped}},
		"comes too late": {func(w http.ResponseWriter, _ *http.Request, number int) {
			if number == 2 {
				<-time.After(500 * time.Millisecond)
				grant(w, 2, 400)
				return
			}
			grant(w, 3, 60_000)
		}, []string{stopped, started + "3"}},
		"has another token": {func(w http.ResponseWriter, _ *http.Request, _ int) { grant(w, 2, 60_000) }, []string{stopped, started + "2"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int32
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if number := int(requests.Add(1)); number > 1 {
					c.answer(w, r, number)
					return
				}
				grant(w, 1, 2000)
			}))
			defer agent.Close()
			cmd := exec.Command("python3", ownerExample)
			cmd.Env = append(os.Environ(), "HOLDFAST_ADDR="+agent.URL, "HOLDFAST_NODE_ID=n1", "no_proxy=*")
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			example := procs.Start(t, procs.Spec{Cmd: cmd})
			defer example.Kill()
			defer time.AfterFunc(20*time.Second, example.Kill).Stop()
			lines := bufio.NewScanner(out)
			for _, want := range append([]string{started + "1"}, c.want...) {
				if lines.Scan(); lines.Text() != want {
					t.Fatalf("it printed %q, want %q", lines.Text(), want)
				}
			}
		})
	}
}
