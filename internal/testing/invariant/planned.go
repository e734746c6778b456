package invariant

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// staying counts the live copies of c on nodes that are not in maintenance, except node.
func staying(v *fsm.View, c *placement.Chain, node placement.NodeID) int {
	left := 0
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Node != node && live(v, c, h) && v.Node(h.Node).Absence == nil {
			left++
		}
	}
	return left
}

// planned checks that a node may stop only if every chain keeps its floor and a majority of the
// voters is left, and that only nodes of one zone are in maintenance (docs/internals/rules.md#s26).
func (s *step) planned() error {
	body, ok := s.op.Body.(*fsm.StartMaintenance)
	if !ok || !s.result.OK() || s.result.Replayed {
		return nil
	}
	var err error
	s.after.ChainsOn(body.Node, func(c *placement.Chain, h *placement.Holder) bool {
		floor := c.Spec.MinReady
		if floor == 0 {
			floor = max(1, c.Spec.Desired-1)
		}
		if left := staying(s.after, c, body.Node); left < floor && h.Phase != placement.Dropping && !h.Lost {
			err = fmt.Errorf("planned-stop: chain %s has %d live copies without node %s, %d must be left: %s", c.ID, left, body.Node, floor, describe(s.after, c))
		}
		return err == nil
	})
	zone, left, votes := s.after.Node(body.Node).Zone, 0, false
	s.after.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.Absence != nil && id != body.Node && (zone == "" || n.Zone != zone) {
			err = fmt.Errorf("planned-stop: nodes %s and %s of different zones are in maintenance", id, body.Node)
		}
		return err == nil
	})
	for _, id := range body.Voters {
		n := s.after.Node(id)
		votes = votes || id == body.Node
		if n != nil && n.State == placement.NodeAlive && n.Absence == nil {
			left++
		}
	}
	if err == nil && votes && 2*left <= len(body.Voters) {
		err = fmt.Errorf("planned-stop: %d of %d voters are left without node %s", left, len(body.Voters), body.Node)
	}
	return err
}
