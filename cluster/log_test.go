package cluster

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// lines returns the log lines that contain all the given words.
func (w *world) lines(words ...string) []string {
	w.logs.mu.Lock()
	defer w.logs.mu.Unlock()
	all := strings.Split(strings.TrimRight(w.logs.text.String(), "\n"), "\n")
	return slices.DeleteFunc(all, func(line string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
	})
}

// Bootstrapping one or three healthy nodes must log no warning, and each message must be
// on one line.
func TestHealthyStartLogsNoWarning(t *testing.T) {
	for _, count := range []int{1, 3} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(count, count)
				w.settle(count)
				advance(time.Minute)
				for _, line := range w.lines() {
					if strings.Contains(line, "[WARN]") || strings.Contains(line, "[ERROR]") || !strings.HasPrefix(line, "2") {
						t.Errorf("it said: %s", line)
					}
				}
			})
		})
	}
}

// A new standby closes its raft streams to change its heartbeat, which is no error.
func TestHealthyJoinLogsNoError(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(4, 3)
		advance(time.Minute)
		for _, line := range w.lines("[ERROR]", "closed network connection") {
			t.Errorf("it said: %s", line)
		}
	})
}

// A node that is not a member yet must know its own address. raft looks it up for each
// answer and would log a warning.
func TestOwnAddressIsKnown(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		node := w.start(1, 3).node
		<-node.Bound()
		advance(time.Second)
		if got, err := node.consensus.ServerAddr(raft.ServerID(node.member.Instance())); err != nil || string(got) != "10.0.0.1:7400" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// Lasting problems must be logged as warnings, but only about once a minute: a dead peer,
// and a server that cannot join because the others are gone.
func TestLastingProblemsAreLogged(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		w.follower(leader).kill()
		advance(4 * time.Minute)
		if got := len(w.lines("[ERROR]", "failed to heartbeat to")); got < 2 || got > 5 {
			t.Errorf("a dead peer is reported %d times in four minutes", got)
		}
		for _, m := range w.members {
			m.kill()
		}
		w.start(1, 3)
		advance(5 * time.Second)
		const warning = "the cluster has not admitted this node yet"
		if got := w.lines(warning); len(got) != 0 {
			t.Errorf("too early: %q", got)
		}
		advance(3 * time.Minute)
		if got := len(w.lines("[WARN]", warning)); got < 2 || got > 4 {
			t.Errorf("said %d times in three minutes that it is not let in", got)
		}
	})
}

// A node with another cluster name must log both names, once for each seed. The seeds
// must warn too, and neither side may fill its log.
func TestWrongClusterName(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.start(4, 0, joinOnly, func(c *Config) { c.Cluster = "other" })
		advance(10 * time.Second)
		for _, seed := range []string{"n1", "n2", "n3"} {
			address := w.members[seed].node.Address()
			names := []string{"[WARN]", `cluster \"test\", not \"other\"`}
			if got := w.lines(append(names, "the seed belongs to another cluster: check --cluster and --join", "node=n4", "seed="+address)...); len(got) != 1 {
				t.Errorf("the newcomer says of seed %s: %q; want one line", address, got)
			}
			if got := w.lines(append(names, "refused a connecting node", "node="+seed+" ", `\"n4\" of cluster`)...); len(got) != 1 {
				t.Errorf("member %s says: %q; want one line", seed, got)
			}
		}
		advance(3 * time.Minute)
		if got := len(w.lines("the seed belongs to another cluster")); got < 6 || got > 12 {
			t.Errorf("said %d times in three minutes of three seeds", got)
		}
	})
}

// When the throttle is full, new messages must not be logged, so that an attacker with
// ever new names cannot fill the log. A minute later, there must be room again.
func TestThrottle(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *world) {
		var s throttle
		said := 0
		for i := range 2 * throttledMessagesMax {
			if s.allows(strconv.Itoa(i)) {
				said++
			}
		}
		if said != throttledMessagesMax || s.allows("0") {
			t.Errorf("said %d texts, want %d, each once", said, throttledMessagesMax)
		}
		advance(logRepeatInterval)
		if !s.allows("0") || !s.allows("new") {
			t.Error("silent for ever")
		}
	})
}

// A node that has run out of open files must warn of that, once.
func TestLackOfFilesIsLogged(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(1, 1)
		member := w.settle(1).node.member
		for i, err := range []error{syscall.ECONNRESET, syscall.EMFILE, syscall.EMFILE} {
			member.LogRefused("10.0.0.1:7400", err)
			if got := len(w.lines("[WARN]", "ulimit -n")); got != min(i, 1) {
				t.Errorf("%d warnings after error %d (%v)", got, i, err)
			}
		}
	})
}
