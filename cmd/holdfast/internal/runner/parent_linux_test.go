package runner

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// until waits for a condition.
func (r *rig) until(what string, holds func() bool) {
	r.t.Helper()
	for began := time.Now(); !holds(); <-time.After(2 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			r.t.Fatalf("not within a minute: %s\n%s", what, r.logged())
		}
	}
}

// awaitLog waits for a text in the lines that have not been read yet, and returns them.
func (r *rig) awaitLog(want string) (text string) {
	r.t.Helper()
	r.until("the log has "+want, func() bool {
		text += r.logged()
		return strings.Contains(text, want)
	})
	return text
}

// An orphan that ends must not stay as a zombie, although the first process waits for nobody. Its end must not harm
// the daemon of the chain.
func TestNoZombies(t *testing.T) {
	r := newRig(t, daemon+`(setsid sh -c 'echo $$ >orphan; exec sleep 60' &); echo $$ >first; exec sleep 60`)
	c := r.call("c", "")
	r.read("first")
	_ = unix.Kill(r.pid("orphan"), unix.SIGKILL)
	r.until("the orphan is gone", func() bool { return !r.exists("orphan") })
	if !r.exists("c.daemon") {
		t.Error("the daemon was killed")
	}
	c.end()
	<-c.done
}

// A daemon that has lost its mark must still be gone before its chain is released.
func TestDaemonWithoutMark(t *testing.T) {
	r := newRig(t, daemon+idling)
	c := r.call("c", "")
	r.read("c.first")
	limit := unix.Rlimit{Cur: 100, Max: 100}
	if err := unix.Prlimit(r.pid("c.daemon"), unix.RLIMIT_LOCKS, &limit, nil); err != nil {
		t.Fatal(err)
	}
	close(c.yield)
	<-c.done
	if r.exists("c.daemon") {
		t.Error("the daemon is left")
	}
}

// Where no marks can be set, the end of a chain must still kill its own daemon, and no other.
func TestWithoutMarks(t *testing.T) {
	r := newRig(t, daemon+"echo $PPID >guard; "+idling)
	c := r.call("c", "")
	r.read("c.first")
	limit := unix.Rlimit{Cur: 100, Max: 100}
	if err := unix.Prlimit(r.pid("guard"), unix.RLIMIT_LOCKS, &limit, nil); err != nil {
		t.Fatal(err)
	}
	d := r.call("d", "")
	r.call("other", "")
	r.read("d.first")
	r.read("other.first")
	close(c.yield)
	close(d.yield)
	<-c.done
	<-d.done
	if r.exists("c.daemon") || r.exists("d.daemon") || !r.exists("other.daemon") {
		t.Errorf("the wrong daemons are left:\n%s", r.logged())
	}
}

// With TermAlone, a child of the process must get no SIGTERM, and must be killed when the process has ended.
func TestTermAlone(t *testing.T) {
	r := newRig(t, `trap 'kill -USR1 $!; until [ -s asked ]; do sleep 0.01; done; exit' TERM
		sh -c 'trap "echo TERM >>asked" TERM; trap "sleep 0.1; echo USR1 >>asked" USR1; `+idling+`' &
		echo $$ >parent; wait`)
	r.termAlone = true
	c := r.call("c", "")
	r.read("c.first")
	r.read("parent")
	close(c.yield)
	<-c.done
	if got := r.read("asked"); got != "USR1" || r.exists("c.first") {
		t.Errorf("the child got %q, or is left", got)
	}
}

// The second process that shares the worker's address must cause a warning.
func TestSharedAddress(t *testing.T) {
	r := newRig(t, idling)
	r.address = "127.0.0.1:9000"
	r.call("a", "")
	if text := r.awaitLog("a: started"); strings.Contains(text, "warning") {
		t.Errorf("a warning for one process:\n%s", text)
	}
	r.call("b", "")
	r.awaitLog("several processes share --address 127.0.0.1:9000")
}

// A process to which callers connect directly must get SIGTERM only when they have had time to hear of the
// hand-over.
func TestCallersGetNotice(t *testing.T) {
	r := newRig(t, idling)
	r.address = "127.0.0.1:9000"
	r.stopTime = time.Minute
	c := r.call("a", "")
	r.read("a.first")
	began := time.Now()
	close(c.yield)
	if err := <-c.done; err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < noticeMax {
		t.Errorf("the process has ended %v after the yield, want at least %v", took, noticeMax)
	}
	if text := r.logged(); !strings.Contains(text, "sent SIGTERM") {
		t.Errorf("the process has got no SIGTERM:\n%s", text)
	}
}
