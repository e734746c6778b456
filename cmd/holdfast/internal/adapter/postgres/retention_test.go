package postgres

import (
	"testing"
	"time"
)

// TestOldestNeed: WAL is kept for a replica that is connected, about to connect or being filled, and for no other.
func TestOldestNeed(t *testing.T) {
	const end = 1000
	var r retention
	var now time.Time
	for _, c := range []struct {
		name    string
		after   time.Duration
		logins  []string
		senders []sender
		want    uint64
	}{
		{"b has not connected yet", 0, []string{"a", "b"}, []sender{{"a", 300, 0}}, 0},
		{"both stream", time.Second, []string{"a", "b"}, []sender{{"a", 300, 0}, {"b", 200, 0}}, 200},
		{"b is away", awayMax - time.Second, []string{"a", "b"}, []sender{{"a", 400, 0}}, 200},
		{"b is gone", time.Second, []string{"a", "b"}, []sender{{"a", 500, 0}}, 500},
		{"b stays gone", time.Second, []string{"a", "b"}, []sender{{"a", 500, 0}}, 500},
		{"a is detached", time.Second, []string{"b"}, []sender{{"a", 500, 0}}, end},
		{"a backup of b begins", time.Second, []string{"b"}, []sender{{"b", 0, time.Second}}, 0},
		{"it ends", time.Hour, []string{"b"}, []sender{{"b", 600, time.Hour}, {"b", 0, time.Hour}}, 600},
		{"b replays it", time.Hour, []string{"b"}, nil, 600},
		{"b streams", time.Second, []string{"b"}, []sender{{"b", 700, 0}}, 700},
		{"b is gone again", awayMax, []string{"b"}, nil, end},
	} {
		now = now.Add(c.after)
		if got := r.oldestNeed(now, c.logins, c.senders, end); got != c.want {
			t.Errorf("%s: WAL is kept from %d on, want %d", c.name, got, c.want)
		}
	}
}
