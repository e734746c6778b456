package rpc

import "time"

// MethodContact asks a voter when it last heard a leader. Level 12.
const MethodContact = "last-contact"

// ContactRequest asks about the leaders before a term.
type ContactRequest struct {
	Term uint64 `json:"term"`
}

// ContactAnswer says when a node last heard one of them.
type ContactAnswer struct {
	Heard bool          `json:"heard"` // since its start
	Ago   time.Duration `json:"ago"`
}
