package scheduler

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// moveCost is the estimated cost of a balance move.
type moveCost struct {
	bytes        int64
	duration     time.Duration
	scorePenalty placement.Score
}

// costOf estimates the cost of moving a copy of c: the time to copy its bytes at the
// configured bandwidth, as a fraction of the horizon. A move that takes a twentieth of the
// horizon must gain 0.05 more than the gap. Without a configured bandwidth, moves are free.
func (p *pass) costOf(c *placement.Chain) moveCost {
	bandwidth, horizon := p.view.Config.MoveBandwidth, p.view.Config.MoveHorizon
	if bandwidth <= 0 || horizon <= 0 {
		return moveCost{}
	}
	seconds := float64(p.view.SizeOf(c)) / float64(bandwidth)
	share, _ := placement.ScoreOf(seconds / horizon.Seconds())
	return moveCost{
		bytes: p.view.SizeOf(c),
		duration: time.Duration(min(seconds,
			horizon.Seconds()) * float64(time.Second)),
		scorePenalty: share,
	}
}

// text formats the estimate for the reason of a decision. It returns "" if the move is
// free.
func (k moveCost) text() string {
	if k.duration == 0 {
		return ""
	}
	return fmt.Sprintf("; copying %d bytes takes %v or more, which costs %v", k.bytes,
		k.duration.Round(time.Millisecond), k.scorePenalty)
}
