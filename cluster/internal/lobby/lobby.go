package lobby

import (
	"context"
	"slices"
	"sync"
)

// Peer is a node that a new node may call. It may be gone.
type Peer struct {
	Instance string `json:"instance"`
	Address  string `json:"address"` // of its node port, as advertised
}

// Lobby holds what one node has found by gossip.
type Lobby struct {
	MayBootstrap bool // false for a node that only joins
	NoFallback   bool // ignore the discovery of older releases; for tests

	seedsTried     chan struct{}
	seedsTriedOnce sync.Once

	mu      sync.Mutex
	peers   []Peer
	members []Peer
}

// New returns a Lobby that has found nobody.
func New() *Lobby { return &Lobby{seedsTried: make(chan struct{})} }

// SetPeers records the live nodes of the lobby that may bootstrap a cluster, or are in one.
func (l *Lobby) SetPeers(peers []Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peers = peers
}

// SetMembers records the members of a cluster, as one of them has listed them.
func (l *Lobby) SetMembers(members []Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.members = members
}

// Found returns the peers and the members, in a new slice.
func (l *Lobby) Found() []Peer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Concat(l.peers, l.members)
}

// SetTried records that gossip has made its first attempt to reach the seeds; see [Lobby.Tried].
func (l *Lobby) SetTried() { l.seedsTriedOnce.Do(func() { close(l.seedsTried) }) }

// Tried returns a channel that is closed once gossip has reached another node, or has failed at its first seeds.
func (l *Lobby) Tried() <-chan struct{} { return l.seedsTried }

type contextKey struct{}

// With returns a context that carries l.
func With(ctx context.Context, l *Lobby) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// From returns the Lobby of a context, or nil.
func From(ctx context.Context) *Lobby {
	l, _ := ctx.Value(contextKey{}).(*Lobby)
	return l
}
