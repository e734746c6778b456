package rpc

import "time"

// MethodContact asks a voter when it last heard a leader. It exists from feature level 12.
const MethodContact = "last-contact"

// ContactRequest asks a voter when it last heard from the leader of any term before Term.
type ContactRequest struct {
	Term uint64 `json:"term"`
}

// ContactAnswer says when a node last heard from the leader of an earlier term.
type ContactAnswer struct {
	Heard bool          `json:"heard"` // false if the node has heard none since it started
	Ago   time.Duration `json:"ago"`
}
