package api

import "time"

// Overview is the answer to GET /v1/overview: the status, and each node in a few words.
type Overview struct {
	Time        time.Time     `json:"time"` // by the clock of the answering node
	Status      ClusterStatus `json:"status"`
	Nodes       []NodeBrief   `json:"nodes"`       // all members
	Unavailable []string      `json:"unavailable"` // the first chains without a live copy
	Summary     *Summary      `json:"summary"`     // nil in the answer of an older server
}

// NodeBrief is what [Overview] says of a node.
type NodeBrief struct {
	ID          string     `json:"id"`
	Zone        string     `json:"zone"`
	HTTP        string     `json:"http"`
	Voter       bool       `json:"voter"`
	State       string     `json:"state"`       // as in [Node]
	Heard       *bool      `json:"heard"`       // as in [Node]
	Eligibility string     `json:"eligibility"` // as in [Node]
	Weight      float64    `json:"weight"`
	Copies      int        `json:"copies"` // ready ones
	CanStop     bool       `json:"can_stop"`
	Blocker     NullString `json:"blocker"` // the first reason why it may not be stopped; null: it may
	Trouble     NullString `json:"trouble"` // what is unusual about it and why, in sentences
}
