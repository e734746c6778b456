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

// KeepAnswer has what the server knows from earlier rounds, because a leader that has just
// started knows nothing.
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
	Applied  uint64        `json:"applied"`          // index of its present state
	Format   int           `json:"format"`           // see fsm.DigestFormat
	Digest   string        `json:"digest,omitempty"` // "" = it has no view of that index
	Took     time.Duration `json:"took,omitempty"`   // to compute the digest; 0 if it was known
}
