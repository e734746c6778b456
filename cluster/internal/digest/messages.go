package digest

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Methods of the node port. The request of MethodTell is a [Result].
const (
	MethodKeep = "digest-keep"
	MethodSum  = "digest-sum"
	MethodTell = "digest-tell"
)

// KeepRequest asks a server to keep its last view with a cluster time up to Until.
type KeepRequest struct {
	Until placement.Time `json:"until"`
}

// KeepAnswer carries the server's result of earlier comparisons, which a newly started leader lacks.
type KeepAnswer struct {
	Known Result `json:"known"`
}

// SumRequest asks a server for the digest of its state at an index.
type SumRequest struct {
	Index uint64 `json:"index"`
}

// SumAnswer contains a digest.
type SumAnswer struct {
	Instance string        `json:"instance"`
	Applied  uint64        `json:"applied"`          // index of its current state
	Format   int           `json:"format"`           // see fsm.DigestFormat
	Digest   string        `json:"digest,omitempty"` // "" if the server has no view at that index
	Took     time.Duration `json:"took,omitempty"`   // time to compute the digest; 0 if it was cached
}
