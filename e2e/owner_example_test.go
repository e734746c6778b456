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
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

const ownerExample = "../examples/owner/owner.py"

func needPython(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") == "" {
		t.Skip("no python3 on this machine")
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
