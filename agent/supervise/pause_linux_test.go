package supervise

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
)

// R8: a supervisor whose timer has expired must kill at once, unless it was paused. Then it waits for the lock-out,
// but never for more than GraceMax, however often it is paused again.
func TestGraceIsBounded(t *testing.T) {
	const forever = time.Hour
	for name, c := range map[string]struct {
		grace, confirmed, waits time.Duration
		spares                  bool
	}{
		"no pause":           {confirmed: time.Millisecond},
		"confirmed in time":  {grace: 2 * time.Second, confirmed: time.Second, waits: time.Second, spares: true},
		"confirmed too late": {grace: time.Second, confirmed: 1100 * time.Millisecond, waits: time.Second},
		"pause after pause":  {grace: forever, confirmed: forever, waits: pauses.GraceMax},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				spares := isPutOff(
					func() bool { return time.Since(began) >= c.confirmed },
					func() time.Duration { return max(c.grace-time.Since(began), 0) },
				)
				if waits := time.Since(began); spares != c.spares || waits != c.waits {
					t.Errorf("after %v, the adapter is spared: %t; want %v and %t", waits, spares, c.waits, c.spares)
				}
			})
		})
	}
}

// R8: whenever a pause ends, the step that locks clients out must leave a sound server the time for that. It must
// also end early enough to kill a hung one before the supervisor's grace period is over.
func TestLockOutAfterPause(t *testing.T) {
	for name, c := range map[string]struct{ pause, run time.Duration }{
		"just before the lease ends":     {pause: promised - 300*time.Millisecond},
		"long after the lease":           {pause: time.Hour},
		"long before the adapter's ends": {pause: time.Hour, run: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				m.ask()
				m.run(serving("c"))
				m.ends = m.now() + promised
				m.paused.Add(int64(c.pause))
				time.Sleep(c.run)
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				defer cancel()
				m.do(ctx, stepOf("c", holder.RoleSealed))
				timeout := time.Duration(m.ask()[0].TimeoutMS) * time.Millisecond
				if timeout < pauses.GraceMax/2 || timeout > pauses.GraceMax-m.margin() {
					t.Errorf("the step may take %v", timeout)
				}
			})
		})
	}
}
