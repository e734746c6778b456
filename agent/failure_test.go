package agent

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// probePage returns the status and body of a page, or 0 if the port does not answer.
func (m *member) probePage(path string) (status int, body string) {
	resp, err := (&http.Client{Transport: m.w.checked()}).Get("http://" + m.HTTPAddr() + path)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	data, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(data)
}

// endsWithin returns the error of Run, which must return in time.
func (m *member) endsWithin(limit time.Duration) error {
	m.w.t.Helper()
	select {
	case <-m.done:
	case <-time.After(limit):
		m.w.t.Fatalf("%s still runs after %v", m.name, limit)
	}
	return m.err
}

// A part that hangs on its disk must not keep a node running that has failed or was told to stop, and
// /livez must fail at once. The data directory must stay locked until the part has ended.
//
//race:sample
func TestStopWithHangingPart(t *testing.T) {
	errDisk := errors.New("input/output error")
	for name, fails := range map[string]bool{"failure": true, "request": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				var hangs, hanging, broken atomic.Bool
				mended := make(chan struct{})
				mend := sync.OnceFunc(func() { close(mended) })
				defer mend()
				alone := func(cfg *Config) { cfg.BootstrapExpect, cfg.Join = 1, nil }
				m := w.start(1, alone, func(cfg *Config) {
					cfg.Testing.Snapshots = cluster.Snapshots{Entries: 1, Every: time.Second}
					cfg.Testing.Gate = func(what string) error {
						if strings.Contains(what, "snapshot") && hangs.Load() {
							hanging.Store(true)
							<-mended
						}
						if what == "append entries" && broken.Load() {
							return errDisk
						}
						return nil
					}
				})
				<-m.Ready()
				hangs.Store(true)
				m.writeMuch(1)
				w.until("a snapshot is being written", hanging.Load)
				if fails {
					broken.Store(true)
					go m.Node().Propose(t.Context(), fsm.Op{Actor: "test", Body: fsm.NewPutChain("b", placement.Spec{})})
					<-m.Node().Failed().Done()
				} else {
					m.cancel()
					w.pass(drainTimeout)
				}
				if status, body := m.probePage("/livez"); status == http.StatusOK {
					t.Errorf("/livez: %d %s", status, body)
				}
				if fails {
					if err := m.endsWithin(4 * time.Second); !errors.Is(err, errDisk) {
						t.Errorf("Run returned %v", err)
					}
				} else if err := m.endsWithin(12 * time.Second); err == nil || !strings.Contains(err.Error(), "has not stopped") {
					t.Errorf("Run returned %v", err)
				}
				if err := w.start(1, alone).endsWithin(time.Minute); err == nil || !strings.Contains(err.Error(), "in use") {
					t.Errorf("a second node on the directory: %v", err)
				}
				mend()
				w.pass(5 * time.Second)
				<-w.start(1, alone).Ready()
			})
		})
	}
}

// Run must return even if the disk hangs before the node has started.
func TestStopWhileStartHangs(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		mended := make(chan struct{})
		defer close(mended)
		m := w.start(1, func(cfg *Config) { cfg.Testing.Gate = func(string) error { <-mended; return nil } })
		w.pass(time.Second)
		m.cancel()
		if err := m.endsWithin(stopTimeout + 2*time.Second); err == nil || !strings.Contains(err.Error(), "has not stopped") {
			t.Errorf("Run returned %v", err)
		}
	})
}

// writeMuch commits entries of 50 KB.
func (m *member) writeMuch(entries int) {
	m.w.t.Helper()
	ops := make([]fsm.Op, 50_000/fsm.ReasonMax)
	for i := range ops {
		ops[i] = fsm.Op{Actor: "test", Reason: strings.Repeat("x", fsm.ReasonMax), Body: fsm.NewPutChain("a", placement.Spec{})}
	}
	for range entries {
		if _, err := m.Node().Propose(m.w.t.Context(), ops...); err != nil {
			m.w.t.Fatal(err)
		}
	}
}

// A follower on a link of 1 Mbit/s must catch up, although raft's requests take 20 s. Until
// then it must not be ready, whether it has restarted or fallen behind, and the leader must log it.
func TestFollowerOnSlowLink(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		allEntries := func(cfg *Config) { cfg.Testing.Snapshots = cluster.Snapshots{Every: time.Hour} }
		w.startAll(allEntries)
		leader, i := w.leader(), 1
		if leader.name == "n1" {
			i = 2
		}
		slow := w.agents[fmt.Sprintf("n%d", i)]
		w.net.Throttle(leader.name, slow.name, 1e6)
		catchUp := func(when string) {
			t.Helper()
			target := leader.Node().View().Index
			for began := time.Now(); ; w.pass(500 * time.Millisecond) {
				status, body := slow.probePage("/readyz")
				if slow.Node().View().Index >= target {
					break
				}
				if status != http.StatusServiceUnavailable || !strings.Contains(body, "behind the leader") || time.Since(began) > 45*time.Second {
					t.Fatalf("%s, after %v at index %d of %d: /readyz: %d %s", when, time.Since(began), slow.Node().View().Index, target, status, body)
				}
			}
			w.until("the follower is ready", func() bool { status, _ := slow.probePage("/readyz"); return status == http.StatusOK })
		}
		leader.writeMuch(50)
		w.pass(6 * time.Second)
		catchUp("while it runs")
		if want := "a follower does not keep up"; !strings.Contains(w.logs.String(), want) {
			t.Errorf("the log lacks %q", want)
		}

		slow.Kill()
		<-slow.done
		leader.writeMuch(15)
		slow = w.start(i, allEntries)
		w.pass(2 * time.Second)
		select {
		case <-slow.Ready():
			t.Error("it is ready before it has caught up")
		default:
		}
		catchUp("after a restart")
	})
}
