package pace

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
)

const ms = time.Millisecond

// W20: of thousands of workers that join at once, a server admits a steady number each second. Each of the
// others is refused once, and admitted at the time that it was told.
func TestJoins(t *testing.T) {
	var joins Joins
	const began = time.Hour
	admitted := 0
	var returns []time.Duration
	for range 3000 {
		if wait, ok := joins.Turn(began, sessions.Backlog{}); ok {
			admitted++
		} else {
			returns = append(returns, began+wait)
		}
	}
	if want := limits.JoinBurst + limits.JoinsPerSecond/2; admitted != want {
		t.Fatalf("%d are admitted within half a second, want %d", admitted, want)
	}
	for i, at := range returns {
		if wait, ok := joins.Turn(at, sessions.Backlog{}); !ok || wait > 2*joinEvery {
			t.Fatalf("worker %d returns after %v; admitted: %t, after %v", i, at-began, ok, wait)
		}
	}
	if wait, ok := joins.Turn(began+time.Minute, sessions.Backlog{}); !ok || wait > 0 {
		t.Errorf("a lone join is admitted: %t, after %v", ok, wait)
	}
}

// W20: the rate of joins follows the lateness. Full servers admit nobody, and spread the returns over a minute.
func TestJoinsFollowLateness(t *testing.T) {
	for backlog, want := range map[sessions.Backlog]int{
		{Late: OnTime}: 200, {Late: (OnTime + JoinsStop) / 2}: 100, {Late: time.Second}: 20, {Full: true}: 0,
	} {
		var joins Joins
		admitted, returns := 0, map[time.Duration]int{}
		for now := time.Duration(0); now < 11*time.Second; now += ms {
			wait, ok := joins.Turn(now, backlog)
			if ok && now >= time.Second {
				admitted++
			}
			if !ok {
				returns[(now+wait)/time.Second]++
			}
			if wait > retryAfterMax {
				t.Fatalf("%+v: a worker must wait for %v", backlog, wait)
			}
		}
		if admitted != 10*want {
			t.Errorf("%+v: %d are admitted in 10 s, want %d a second", backlog, admitted, want)
		}
		if len(returns) < 40 {
			t.Errorf("%+v: the others return within only %d seconds", backlog, len(returns))
		}
	}
}

// A few late renewals must say little and many a lot, and both must be forgotten.
func TestMeter(t *testing.T) {
	var few, many Meter
	few.Add(0, time.Second, 1)
	many.Add(0, time.Second, 990)
	if a, b := few.Get(0), many.Get(0); a > JoinsStop || b != 990*ms {
		t.Errorf("one late renewal: %v; 990: %v", a, b)
	}
	if got := many.Get(5 * time.Second); got > OnTime {
		t.Errorf("after five quiet seconds: %v", got)
	}
}

// What a slow disk always takes must not count as load, but a first call that takes seconds must.
func TestDelay(t *testing.T) {
	var d Delay
	for i, c := range []struct{ took, want time.Duration }{
		{2 * time.Second, 1500 * ms}, {200 * ms, 0}, {390 * ms, 0}, {20 * ms, 0}, {200 * ms, 160 * ms},
	} {
		now := time.Duration(i) * time.Second
		d.Add(now, c.took, 5*time.Second)
		if got := d.Get(now); got != c.want {
			t.Errorf("call %d took %v: delay %v, want %v", i, c.took, got, c.want)
		}
	}
	if got := d.Get(time.Minute); got != 0 {
		t.Errorf("long after the last call: %v", got)
	}
}

// Changes of owners must get slower the later renewals are, but never stop.
func TestBudget(t *testing.T) {
	for late, want := range map[time.Duration]int{0: changesMax, (OnTime + slowest) / 2: 1000, time.Minute: changesMin} {
		var b Budget
		spent := 0
		for now := 100 * ms; now <= 10*time.Second; now += 100 * ms {
			left := b.Left(now, late)
			b.Spend(left)
			spent += left
		}
		if spent < 10*want-1 || spent > 10*want {
			t.Errorf("%v late: %d changes in 10 s, want %d a second", late, spent, want)
		}
	}
}
