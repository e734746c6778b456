package holder

import (
	"context"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Ownership is the right to act alone for a chain.
type Ownership struct {
	Chain placement.ChainID
	// Token is larger than that of every earlier owner of the chain. Pass it to your storage,
	// which must refuse writes with a smaller one.
	Token placement.Token
	// Yield is closed when the cluster wants the chain back: finish and return.
	Yield <-chan struct{}
	// Key is the key for which a pool has created the chain on demand, or "".
	Key string
}

// Own runs your service for one chain while this node owns it. Returning gives the chain back.
// When ctx ends, the ownership is over: another node may act for the chain. If Own returns
// without having been asked to yield, other nodes are preferred for a while.
type Own func(ctx context.Context, o Ownership) error
