package logqueue

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	lineBytes = 1 << 10
	linesMax  = bytesMax / lineBytes
)

// reader takes a line after each pause, once back is closed.
type reader struct {
	back  chan struct{}
	pause time.Duration

	mu    sync.Mutex
	lines []string
}

func (r *reader) Write(b []byte) (int, error) {
	<-r.back
	time.Sleep(r.pause)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, strings.TrimSpace(string(b)))
	return len(b), nil
}

// mustHave checks that the reader has got the first count lines in order, and then the given ones.
func (r *reader) mustHave(t *testing.T, count int, then ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	var want []string
	for i := range count {
		want = append(want, strconv.Itoa(i))
	}
	if fmt.Sprint(r.lines) != fmt.Sprint(append(want, then...)) {
		t.Errorf("got %d lines that end in %q, want %d and %q", len(r.lines), r.lines[max(len(r.lines)-3, 0):], count, then)
	}
}

// filled returns a queue that has been given so many lines, and its reader, which is away.
func filled(count int, pause time.Duration) (*Queue, *reader) {
	r := &reader{back: make(chan struct{}), pause: pause}
	q := New(r, func(dropped int) string { return fmt.Sprint("dropped ", dropped) })
	for i := range count {
		fmt.Fprintf(q, "%*d", lineBytes, i)
	}
	return q, r
}

// A queue must keep all lines up to its bound, and report the others as soon as the reader is back.
func TestQueueCountsWhatItDrops(t *testing.T) {
	for extra, notice := range map[int][]string{0: nil, 3: {"dropped 3"}} {
		synctest.Test(t, func(t *testing.T) {
			q, r := filled(linesMax+extra, 0)
			close(r.back)
			synctest.Wait()
			r.mustHave(t, linesMax, notice...)
			fmt.Fprint(q, "next")
			q.Close(nil, "")
			fmt.Fprint(q, "after the end")
			synctest.Wait()
			r.mustHave(t, linesMax, append(notice, "next")...)
		})
	}
}

// Close must wait for a slow reader but not for ever, and the last line must outlast the others.
func TestClose(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		name                    string
		lines                   int
		away, pause, now, takes time.Duration
		last                    string
		got                     int
		then                    []string
	}{
		{"nothing waits", 0, 0, 0, never, 0, "", 0, nil},
		{"slow", 9, 0, time.Second - 1, never, 10*time.Second - 10, "fatal", 9, []string{"fatal"}},
		{
			"too slow", 99, 0, 600 * time.Millisecond, never, 11400 * time.Millisecond, "fatal",
			17,
			[]string{"dropped 82", "fatal"},
		},
		{"full", linesMax + 1, time.Second, 0, never, time.Second, "fatal", linesMax, []string{"dropped 1", "fatal"}},
		{
			"back late", linesMax + 1, 3 * time.Second, 0, never, 3 * time.Second, "fatal",
			1,
			[]string{fmt.Sprint("dropped ", linesMax), "fatal"},
		},
		{"gone", 9, never, 0, never, stalledAfter, "", 0, nil},
		{"gone at a failure", 9, never, 0, never, 2 * stalledAfter, "fatal", 0, nil},
		{"gone at the second interrupt", 9, never, 0, 0, hurriedMax, "", 0, nil},
		{"there at the second interrupt", 9, 0, time.Millisecond, 0, 9 * time.Millisecond, "", 9, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, r := filled(c.lines, c.pause)
				now := make(chan struct{})
				time.AfterFunc(c.away, func() { close(r.back) })
				time.AfterFunc(c.now, func() { close(now) })
				began := time.Now()
				q.Close(now, c.last)
				if took := time.Since(began); took != c.takes {
					t.Errorf("it took %v, want %v", took, c.takes)
				}
				r.mustHave(t, c.got, c.then...)
				time.Sleep(2 * never)
			})
		})
	}
}
