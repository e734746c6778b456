package content

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Accepted returns a function for testing uploads that all holders of a chain have
// accepted. It removes those that no longer count, and returns the nodes of the remaining
// and of the canceled ones.
func Accepted(chain *placement.Chain) func(*fsm.View) (left, cancelled []placement.NodeID) {
	p := &put{refusals: map[placement.NodeID]refusal{}}
	var cancelled []placement.NodeID
	for _, h := range chain.Holders {
		begun := make(chan struct{})
		close(begun)
		p.uploads = append(p.uploads, &upload{node: h.Node, epoch: h.Epoch, begun: begun, body: &cursor{}, cancel: func() { cancelled = append(cancelled, h.Node) }})
	}
	return func(view *fsm.View) (left, _ []placement.NodeID) {
		p.removeFailed(view, chain)
		for _, u := range p.uploads {
			left = append(left, u.node)
		}
		return left, cancelled
	}
}
