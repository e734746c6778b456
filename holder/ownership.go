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
// without having been asked to yield, other nodes are preferred for a while. A [Gate] keeps requests
// within the ownership.
//
// Own alone suits a service without local data. Add a [Runner] for data that does not change. For
// data that changes, use an [Adapter] instead: with a Runner, a move loses the writes since Pull.
// If you send those yourself at Yield, return nil only when they have arrived. After any other end,
// the old copy is kept for delete_grace (docs/internals/rules.md#s38). If a save has failed, return
// another error than [context.Canceled], which lets a later move replace that copy.
type Own func(ctx context.Context, o Ownership) error
