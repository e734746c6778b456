package servicecheck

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
	Failure string // from [Run]
	Err     error  // the witness could not be asked, so nothing is known
}

// Record has the recent checks of the service of one process. The zero value has none.
type Record struct {
	failures int    // consecutive rounds
	passes   int    // consecutive rounds
	why      string // of the last failure
	same     int    // consecutive failures with that cause
	excused  int    // failures that do not count yet, because the service is starting

	witness placement.NodeID // from which the service last passed
	turn    int              // chooses the other witnesses
}

// Starting forgets all results, and gives the service time until it first passes.
func (r *Record) Starting() { *r = Record{excused: roundsNew} }

// Witnesses returns the nodes that make the next round of checks, out of the others that are alive,
// of which there must be one. After a failure there are two, because the fault may be that of a
// witness.
func (r *Record) Witnesses(others []placement.NodeID) []placement.NodeID {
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

// Add records a round. The service passes if it does so from any witness, and fails if it does so from
// all of them.
func (r *Record) Add(round []Result) {
	if i := slices.IndexFunc(round, func(x Result) bool { return x.Err == nil && x.Failure == "" }); i >= 0 {
		*r = Record{passes: r.passes + 1, witness: round[i].Witness}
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
		r.failures, r.same, r.passes = r.failures+1, r.same+1, 0
	}
}

// Case is the service of one node, for [Judge].
type Case struct {
	Node   *placement.Node
	Check  string
	Record *Record
}

func (c Case) blamed() bool { return c.Node.Condition(placement.ConditionService) != nil }

// Verdict sets the condition of a node, or ends it if Why is "".
type Verdict struct {
	Node *placement.Node
	Why  string
}

// Judge returns the conditions that the records call for. A change waits a little for other services
// that are about to make the same one. So if all fail or recover at about the same time, no node
// looks better than the others in between, and no chain moves.
func Judge(cases []Case) (verdicts []Verdict) {
	toBegin, toEnd := roundsMin, roundsMin
	for _, c := range cases {
		switch r := c.Record; {
		case !c.blamed() && (r.failures > 0 && r.failures < roundsMin || r.excused > 0):
			toBegin = roundsMax
		case c.blamed() && r.passes > 0 && r.passes < roundsMin:
			toEnd = roundsMax
		}
	}
	for _, c := range cases {
		switch r := c.Record; {
		case c.blamed() && r.passes >= toEnd:
			verdicts = append(verdicts, Verdict{Node: c.Node})
		case c.blamed() && r.same >= roundsMin, !c.blamed() && r.failures >= toBegin:
			verdicts = append(verdicts, Verdict{c.Node, Why(c.Node.Addresses.Service, c.Check, r.why)})
		}
	}
	return verdicts
}
