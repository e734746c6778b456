package content

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// For how long no chain may get another holder before a supply goes on without them.
const (
	holdersWait      = time.Second
	spareHoldersWait = 200 * time.Millisecond // if all have write_copies
)

var _ server.Supplier = (*Service)(nil)

// delivery is the part of a supply that goes to one node.
type delivery struct {
	node     *placement.Node
	uploads  []filestore.Small
	supplies []*server.Supply // of each upload
	receipts []filestore.Receipt
	err      error
}

// Supply implements server.Supplier. Each holder gets all its contents in one request. Unlike a PUT, it goes to
// all holders, because copying a small content later costs more than sending it.
//
// Nothing is abandoned: the bytes are those that the holders wait for, with or without a commit.
func (c *Service) Supply(ctx context.Context, all []*server.Supply) {
	view := c.awaitAllHolders(ctx, all)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deliveries := deliveriesOf(view, all)
	ended := make(chan *delivery, len(deliveries))
	for _, d := range deliveries {
		c.running.Go(func() {
			d.receipts, d.err = c.deliver(ctx, d)
			ended <- d
		})
	}
	began := time.Now()
	var late <-chan time.Time // runs once the other disks are not needed
	for range deliveries {
		select {
		case d := <-ended:
			d.record()
		case <-late:
			return
		case <-ctx.Done():
			return
		}
		if late == nil && allStored(view, all) {
			late = time.After(max(time.Since(began), latencyMin))
		}
	}
}

// awaitAllHolders returns a state in which the chains have all the holders that they will get soon.
func (c *Service) awaitAllHolders(ctx context.Context, all []*server.Supply) *fsm.View {
	var stalled <-chan time.Time
	for most := -1; ; {
		view := c.node.View()
		holders, lacking, patience, open := 0, false, spareHoldersWait, openNodes(view)
		for _, s := range all {
			if chain := view.Chain(s.Chain); chain != nil {
				n := len(reachableHolders(view, chain))
				holders += n
				lacking = lacking || n < min(chain.Spec.Desired, open)
				if n < view.Config.WriteCopiesFor(chain.Spec) {
					patience = holdersWait
				}
			}
		}
		if !lacking {
			return view
		}
		if holders > most {
			most = holders
			stalled = time.After(patience)
		}
		select {
		case <-view.Next():
		case <-stalled:
			return view
		case <-ctx.Done():
			return view
		}
	}
}

// openNodes returns how many nodes may get copies.
func openNodes(view *fsm.View) (open int) {
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.Open() {
			open++
		}
		return true
	})
	return open
}

// reachableHolders returns the holders to which content may be sent.
func reachableHolders(view *fsm.View, c *placement.Chain) (holders []*placement.Holder) {
	for i := range c.Holders {
		if reachable(view, c, &c.Holders[i]) {
			holders = append(holders, &c.Holders[i])
		}
	}
	return holders
}

// deliveriesOf sorts contents by their holders. It leaves out those that a client has replaced meanwhile.
func deliveriesOf(view *fsm.View, all []*server.Supply) map[placement.NodeID]*delivery {
	deliveries := map[placement.NodeID]*delivery{}
	for _, s := range all {
		chain := view.Chain(s.Chain)
		if chain == nil || chain.Content == nil || *chain.Content != s.Content {
			continue
		}
		for _, h := range reachableHolders(view, chain) {
			d := deliveries[h.Node]
			if d == nil {
				d = &delivery{node: view.Node(h.Node)}
				deliveries[h.Node] = d
			}
			d.supplies = append(d.supplies, s)
			d.uploads = append(d.uploads, filestore.Small{Bytes: s.Bytes, Upload: filestore.Upload{
				Chain: s.Chain, Epoch: h.Epoch, Base: s.Content.Version, Size: s.Content.Size, SHA256: s.Content.SHA256,
			}})
		}
	}
	return deliveries
}

func (c *Service) deliver(ctx context.Context, d *delivery) ([]filestore.Receipt, error) {
	if d.node.ID != c.self {
		return c.remote.StoreMany(transport.ForNode(ctx, string(d.node.ID)), d.node.Addresses.Node, d.uploads)
	}
	fs, err := c.store.Filestore()
	if err != nil {
		return nil, err
	}
	return fs.ReceiveMany(ctx, d.uploads), nil
}

// record notes the outcome in the supplies.
func (d *delivery) record() {
	for i, s := range d.supplies {
		switch {
		case d.err != nil:
			s.Refusal = "node " + string(d.node.ID) + ": " + d.err.Error()
		case d.receipts[i].Refusal != "":
			s.Refusal = "node " + string(d.node.ID) + ": " + d.receipts[i].Refusal
		default:
			stored := d.receipts[i].Stored
			s.Holders = append(s.Holders, fsm.StoredCopy{Node: d.node.ID, Incarnation: stored.Incarnation, Epoch: stored.Epoch})
		}
	}
}

// allStored reports whether enough disks have each content.
func allStored(view *fsm.View, all []*server.Supply) bool {
	for _, s := range all {
		if chain := view.Chain(s.Chain); chain != nil && len(s.Holders) < view.Config.WriteCopiesFor(chain.Spec) {
			return false
		}
	}
	return true
}
