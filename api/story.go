package api

import "time"

// Story is the answer to GET /v1/history: what happened and what followed from it, in words.
type Story struct {
	Episodes []Episode `json:"episodes"` // newest first
	Revision uint64    `json:"revision"` // of the state up to which it tells
	// Cut is the time before which episodes are left out; null: none are. To read on, pass it as until.
	Cut  *time.Time `json:"cut"`
	Gaps []Gap      `json:"gaps"`
}

// Episode is something that happened, and what followed from it.
type Episode struct {
	Happening
	Effects []Happening `json:"effects"` // oldest first
}

// Kinds of a [Happening].
const (
	HappeningAct      = "act"       // a person or a program changed something
	HappeningCreation = "creation"  // they created chains
	HappeningFailure  = "failure"   // nodes stopped answering
	HappeningReturn   = "return"    // they answer again
	HappeningRestarts = "restarts"  // nodes did both, some at a time
	HappeningMembers  = "members"   // nodes joined or left
	HappeningElection = "election"  // a node became the leader
	HappeningNoLeader = "no-leader" // nobody led
	HappeningWorkers  = "workers"   // sessions began or ended, got a condition, or crashed over a chain
	HappeningCopies   = "copies"    // copies were made or moved
	HappeningGrants   = "grants"    // chains got owners
)

// Happening is one line of a [Story]. Its texts are for people, and may change.
type Happening struct {
	Kind     string     `json:"kind"`     // such as failure or no-leader; later versions may add some
	Severity NullString `json:"severity"` // as in [Finding]; null: nothing went wrong
	Time     time.Time  `json:"time"`
	Until    *time.Time `json:"until"` // the same as time for an instant; null: it has not ended
	Title    string     `json:"title"`
	Detail   string     `json:"detail"`
	Tag      string     `json:"tag"`    // a few words for a time line; "": it has no place there
	Nodes    []string   `json:"nodes"`  // that it concerns
	Chains   []string   `json:"chains"` // the first 100 that it concerns
	Pool     NullString `json:"pool"`
}
