package shard

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Store is your data of one copy of a shard.
//
// Beside the data, it keeps a position. Each write raises the position's Offset, in the same transaction, and is on
// disk before it can be read. Only Lead and Receive change the Token. A new store is at the zero position. A store
// must never go back to an earlier state: if its files are damaged, fail, or delete all of them.
//
// A delete is a change, too. Keep a marker for it, and send the markers also in a full copy: the receiver may become
// the primary of a copy that is further behind.
//
// Position may be called at any time before Close. At the primary, calls of Send and [Use] run concurrently. Apart
// from that, the methods run alone.
type Store interface {
	// Position returns the position of the last write. It is called for each request.
	Position() (placement.Position, error)
	// Lead makes a write that changes no data: it sets the position's Token, and raises its Offset.
	Lead(token placement.Token) error
	// Send writes the position, and all changes after the offset since, in a format of your own. Both must be of
	// one moment. since is below the store's offset. If it is 0, the changes are all data. A small store may send
	// all its data every time. So must a store that has forgotten changes after since, with a mark for Receive.
	// A write to w can block for seconds, so hold no lock that requests need.
	Send(w io.Writer, since uint64) error
	// Receive stores what the primary's Send has written for since, with its position, in one transaction.
	// since is this copy's offset, or 0. With 0, Receive replaces all data, because this copy may have writes that
	// the primary lacks. r is local and complete.
	//
	// With [Config].Relocatable, a call with 0 goes to a new store, which replaces the old one only if all goes well.
	// So it may use many transactions, or write a file that Send has copied. r then reads from the network, and can
	// fail.
	Receive(r io.Reader, since uint64) error
	io.Closer
}

// ErrUnconfirmed is in the error of [Use] if the function has run, but what it has read or written may not survive.
// Tell the client that the outcome is unknown, for example with the status 502.
var ErrUnconfirmed = errors.New("the shard has not confirmed the request, so its outcome is unknown")

var errNotPrimary = errors.New("this copy is no longer the primary")

type admissionKey struct{}

// Use calls f with the store of a request's shard. ctx must come from [Set.Enter], and S must be the type that
// [Config].Open returns. Read and write the store only inside f, and keep f short: a hand-over waits for it.
//
// Use returns the result of f once enough replicas have all that f could have read or written. Only then may you
// answer the client. If ctx or this copy's role ends first, Use returns an error.
func Use[S Store](ctx context.Context, f func(S) error) error {
	a, ok := ctx.Value(admissionKey{}).(*admission)
	if !ok {
		return errors.New("shard: the context is not from Set.Enter: set route.Options.Enter")
	}
	store, ok := a.primary.store.(S)
	if !ok {
		return fmt.Errorf("shard: the store is a %T, not a %T", a.primary.store, store)
	}
	return a.use(ctx, func() error { return f(store) })
}
