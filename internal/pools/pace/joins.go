package pace

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
)

// Times of joins.
const (
	joinEvery     = time.Second / limits.JoinsPerSecond
	joinShareMin  = 0.1                    // of that rate, unless the servers are full
	joinWaitMax   = 500 * time.Millisecond // a join whose turn comes later is refused
	retryAfterMax = time.Minute
	// A refusal is work, too. So workers are told to come another joinEvery apart for each crowdedStep in which
	// some have had to return, and the later renewals are.
	crowdedStep = 10 * time.Second
)

// Joins limits the rate at which workers join at one server. Each that is refused is told another moment, so
// few are refused twice.
type Joins struct {
	began    bool
	admitted time.Duration // the turn of the last join that was admitted
	refused  time.Duration // when the last refused one should return
	crowded  time.Duration // since when some always had to return
}

// Turn returns how long a join must wait: here if it is admitted, and else before it is repeated.
func (j *Joins) Turn(now time.Duration, backlog sessions.Backlog) (wait time.Duration, admitted bool) {
	rate := max(share(backlog.Late, JoinsStop), joinShareMin)
	every := time.Duration(float64(joinEvery) / rate)
	saved := now - time.Duration(rate*limits.JoinBurst)*every
	if !j.began || j.admitted < saved {
		j.began = true
		j.admitted = saved
	}
	turn := j.admitted + every
	if !backlog.Full && turn-now <= joinWaitMax {
		j.admitted = turn
		return max(turn-now, 0), true
	}
	if j.refused+time.Second <= now || j.refused == 0 {
		j.crowded = now
	}
	steps := 1 + int64((now-j.crowded)/crowdedStep) + int64(backlog.Late/JoinsStop)
	apart := joinEvery * time.Duration(steps)
	j.refused = max(j.refused, now+joinWaitMax) + apart
	if j.refused > now+retryAfterMax { // workers wait no longer
		j.refused = now + retryAfterMax/2
	}
	return j.refused - now, false
}
