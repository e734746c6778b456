package verdict

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Rounds of checks.
const (
	roundsMin = 3  // with the same result, before a condition begins, changes or ends
	roundsMax = 5  // with the same result, after which it no longer waits for other services
	roundsNew = 10 // that a new service may fail before it has passed once
)

// Result is what one node has found.
type Result struct {
	Witness placement.NodeID
	Failure string // why the check has failed; "" = it has passed
	Err     error  // the witness could not be asked, so nothing is known
}

// record has the recent checks of the service of one process. The zero value has none.
type record struct {
	failures int    // consecutive rounds
	passes   int    // consecutive rounds
	why      string // of the last failure
	same     int    // consecutive failures with that cause
	excused  int    // failures that do not count yet, because the service is starting

	witness placement.NodeID // from which the service last passed
	turn    int              // chooses the other witnesses
}

// starting forgets all results, and gives the service time until it first passes.
func (r *record) starting() { *r = record{excused: roundsNew} }

// witnesses returns the nodes that make the next round of checks, out of the others that are alive,
// of which there must be one. After a failure there are two, because the fault may be that of a
// witness.
func (r *record) witnesses(others []placement.NodeID) []placement.NodeID {
	n := len(others)
	first := slices.Index(others, r.witness)
	if first < 0 {
		first = r.turn % n
	}
	if r.failures == 0 || n == 1 {
		return []placement.NodeID{others[first]}
	}
	return []placement.NodeID{others[first], others[(first+1+r.turn%(n-1))%n]}
}

// add records a round. The service passes if it does so from any witness, and fails if it does so from
// all of them.
func (r *record) add(round []Result) {
	if i := slices.IndexFunc(round, func(x Result) bool { return x.Err == nil && x.Failure == "" }); i >= 0 {
		*r = record{passes: r.passes + 1, witness: round[i].Witness}
		return
	}
	r.turn++
	switch {
	case round[0].Err != nil:
		r.witness = ""
	case round[len(round)-1].Err != nil:
	case r.excused > 0:
		r.excused--
	default:
		if r.why != round[0].Failure {
			r.why, r.same = round[0].Failure, 0
		}
		r.failures++
		r.same++
		r.passes = 0
	}
}
