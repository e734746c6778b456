// Package tuning is a part of a Holdfast node: it chooses the raft heartbeat timeout that all voters share
// (docs/internals/rules.md#s17). In this package's names, "heartbeat" means that timeout.
//
// Each voter measures the shortest timeout that it can sustain ([Measurements]), and adds as much margin as is
// possible without prolonging leases ([Report.AtLeast]). The leader commits the longest timeout that the fastest
// majority needs ([Majority], [Rule]). The timeout rises at once. Each change restarts raft on every follower, so
// the timeout falls only after a quiet time: a short one if the timeout prolongs the default lease, and otherwise
// ten minutes.
//
// The package consists of pure functions: it reads no clock and starts no goroutine.
//
// To run a node in your program, use package agent.
package tuning

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The heartbeat timeout must be at least each measurement times its factor.
const (
	writeFactor     = 10 // an election takes several synced writes on both sides
	roundTripFactor = 10 // a vote takes one round trip, a lease several
	// The timers of the leader and of a follower may be late at the same time. So 1/HeartbeatsSent +
	// 2/timerLagFactor must stay below 2/3: after that fraction of the timeout, a follower starts to suspect its
	// leader.
	timerLagFactor = 5
)

// HeartbeatsSent is how many heartbeats a leader sends to each voter within the heartbeat timeout. The number
// is low, because heartbeats cost CPU even in an idle cluster.
const HeartbeatsSent = 4

// Stall is the timer delay at which the process counts as paused rather than busy. Measurements during such a
// pause are ignored.
const Stall = time.Second

// LowerAfter is how long a heartbeat timeout of at most [Harmless] is kept after it is no longer needed.
const LowerAfter = 10 * time.Minute

// allowedTimeouts returns the allowed heartbeat timeouts, shortest first.
func allowedTimeouts() [6]time.Duration {
	return [...]time.Duration{
		Shortest, 300 * time.Millisecond, 600 * time.Millisecond, time.Second, 2500 * time.Millisecond, Longest,
	}
}

// Shortest and Longest are the limits of the heartbeat timeout.
const (
	Shortest = 150 * time.Millisecond
	Longest  = 5 * time.Second
)

// Step rounds d up to one of the allowed heartbeat timeouts, which are called steps. It returns at most [Longest].
func Step(d time.Duration) time.Duration {
	for _, step := range allowedTimeouts() {
		if step >= d {
			return step
		}
	}
	return Longest
}

// Below returns the next shorter allowed timeout, or [Shortest] if there is none.
func Below(heartbeat time.Duration) time.Duration {
	below := Shortest
	for _, step := range allowedTimeouts() {
		if step < heartbeat {
			below = step
		}
	}
	return below
}

// Above returns the next longer allowed timeout, or [Longest] if there is none.
func Above(heartbeat time.Duration) time.Duration { return Step(heartbeat + 1) }

// Lease returns how long a leader stays leader without hearing from a majority. It is the longest that raft
// allows, because a leader that gives up before its followers do turns a short loss of packets into an election.
func Lease(heartbeat time.Duration) time.Duration { return heartbeat }

// Measurements are the recent maxima of one voter.
type Measurements struct {
	Write time.Duration // longest synced write, ignoring a single outlier
	Trip  time.Duration // longest round trip to another voter
	Peer  string        // the voter to which Trip was measured
	Lag   time.Duration // longest delay of a timer
}

// Report is the shortest heartbeat timeout that a voter can sustain, with the reason.
type Report struct {
	Heartbeat time.Duration `json:"heartbeat"`
	Why       string        `json:"why"`
}

// Report returns the shortest allowed timeout that a voter with these measurements can sustain.
func (m Measurements) Report() Report {
	longest, why := time.Duration(0), "no measurement needs a longer one"
	for _, need := range []struct {
		measured time.Duration
		factor   int64
		why      string
	}{
		{m.Write, writeFactor, "its slowest synced writes took %v"},
		{m.Trip, roundTripFactor, "a round trip to " + m.Peer + " takes %v"},
		{m.Lag, timerLagFactor, "its timers fire up to %v late"},
	} {
		if needed := time.Duration(int64(need.measured) * need.factor); needed > longest {
			longest = needed
			if needed > Shortest {
				why = fmt.Sprintf(need.why, need.measured.Round(100*time.Microsecond))
			}
		}
	}
	return Report{Step(longest), why}
}

// AtLeast raises the report to the longest allowed timeout, up to [Harmless], that does not prolong a lease of the
// given length. This margin protects against a sudden load, which no measurement can predict.
func (r Report) AtLeast(lease time.Duration) Report {
	free := Below(min(lease/placement.LeaseHeartbeats, Harmless) + 1)
	if r.Heartbeat > free {
		return r
	}
	return Report{free, "no measurement needs a longer one"}
}

// Vote is one voter's request for a heartbeat timeout. It has nothing to do with votes in an election.
type Vote struct {
	Node placement.NodeID
	Report
}

// LongestOf returns the vote for the longest timeout, the first one if several are equal.
func LongestOf(votes []Vote) Vote {
	var longest Vote
	for _, v := range votes {
		if v.Heartbeat > longest.Heartbeat {
			longest = v
		}
	}
	return longest
}

// Rule chooses the heartbeat timeout during one term. The zero value is ready to use.
type Rule struct {
	// Patience is how long a timeout above Harmless is kept after it is no longer needed. 0 = LowerSoonAfter.
	Patience time.Duration
	// Hurry makes Next lower the timeout without the usual wait, if the timeout is at most Harmless. The caller
	// sets it when the lease was shortened, and Next clears it after lowering.
	Hurry bool

	hasRun         bool           // Next has been called before
	timeoutTooLong bool           // the committed timeout is longer than the votes ask for
	tooLongSince   placement.Time // when timeoutTooLong last became true
}

// Next returns the heartbeat timeout to commit, with the reason if it differs from the committed one.
//
// committed is the timeout in the state, or 0 if there is none yet, and since is when it was committed. running is
// the leader's own timeout: if the election needed a longer one, that one is kept. votes are the requests that
// must be satisfied. missing means that some voters have not answered; the timeout then falls only because of
// Hurry.
func (r *Rule) Next(now placement.Time, committed, running time.Duration, since placement.Time, votes []Vote, missing bool) (next time.Duration, why string) {
	longest := LongestOf(votes)
	needed := Step(longest.Heartbeat)
	reason := string(longest.Node) + ": " + longest.Why
	first := !r.hasRun
	r.hasRun = true
	switch {
	case first && running > max(needed, committed, Harmless):
		return running, "the leader was elected with it"
	case needed > committed:
		r.timeoutTooLong = false
		return needed, reason
	case needed < committed && committed <= Harmless && r.Hurry:
		r.Hurry = false
		return needed, "the lease was shortened"
	case needed == committed || missing:
		r.timeoutTooLong = false
		return committed, ""
	case !r.timeoutTooLong:
		r.timeoutTooLong, r.tooLongSince = true, now
	}
	quiet := LowerAfter
	if committed > Harmless {
		quiet = max(r.Patience, LowerSoonAfter)
	}
	if now.Sub(r.tooLongSince) < quiet || now.Sub(since) < quiet {
		return committed, ""
	}
	r.timeoutTooLong = false
	return needed, fmt.Sprintf("for %v the majority needed no more (%s)", quiet, reason)
}
