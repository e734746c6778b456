package cluster

import (
	"context"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// How long a node waits before it asks again for history that no other node had. The time
// doubles with each attempt.
const (
	historyRetryMin = time.Second
	historyRetryMax = time.Hour
)

// On a slow link, fetching history must not delay raft's replication. So a block is fetched in parts that
// begin small, and grow only while they arrive quickly.
const (
	historyPartBytesMin = 16 << 10
	historyFastFetchMax = 400 * time.Millisecond
)

// historyGaugesEvery is how often the gauges for the history are updated. An update reads the list of all
// blocks, which can be long.
const historyGaugesEvery = 10 * time.Second

// historyService keeps this node's history: it opens the files, fills their gaps, and helps others to fill theirs.
type historyService struct {
	core
	store     *history.Store
	readiness *readiness
	metrics   *Metrics
}

// Walk calls the callbacks of w with the changes and the gaps in this node's history, newest first.
func (n *Node) Walk(w fsm.Walk) { n.history.store.Walk(w) }

// open opens the files of the history and starts to write them. A failure does not
// stop the node, which then has only the history since its start.
func (a historyService) open(dir *datadir.Dir, parts *partGroup) {
	path, err := dir.Sub("history")
	if err == nil {
		err = a.store.Open(path)
	}
	if err != nil {
		a.log.Warn("cannot open the history: this node only knows what happens from now on", "error", err)
	}
	parts.addCloser("history files", func() {
		if err := a.store.Close(); err != nil {
			a.log.Warn("close the history", "error", err)
		}
	})
	parts.run("history", a.store.Run)
	parts.run("history gauges", a.updateGauges)
}

// fillGaps fetches from other nodes what this node's history lacks.
func (a historyService) fillGaps(ctx context.Context) error {
	delay := historyRetryMin
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.store.Missed():
			delay = historyRetryMin
		case <-timer.C:
			delay = min(2*delay, historyRetryMax)
		}
		if !a.store.Fill(ctx, a.fetchBlock) {
			timer.Reset(delay)
		}
	}
}

// updateGauges updates the gauges for the history until ctx ends.
func (a historyService) updateGauges(ctx context.Context) error {
	m := a.metrics
	for ctx.Err() == nil {
		bytes, began, gaps := a.store.Stats()
		m.HistoryBytes.Set(float64(bytes))
		m.HistoryGaps.Set(float64(gaps))
		m.HistoryBegan.Set(math.NaN())
		if !began.IsZero() {
			m.HistoryBegan.Set(float64(began.UnixMilli()) / 1000)
		}
		beat.Wait(ctx, historyGaugesEvery)
	}
	return nil
}

// fetchBlock returns the history block that contains the given log index, from the first node that has it, or nil.
func (a historyService) fetchBlock(ctx context.Context, index uint64) (block []byte) {
	a.consensus.View().Nodes.Ascend("", func(id placement.NodeID, node *placement.Node) bool {
		if id != a.id && node.State == placement.NodeAlive {
			block = a.fetchBlockFrom(ctx, a.consensus.Target(node.Instance), index)
		}
		return block == nil && ctx.Err() == nil
	})
	return block
}

func (a historyService) fetchBlockFrom(ctx context.Context, from transport.Target, index uint64) []byte {
	var block []byte
	size := historyPartBytesMin
	for {
		a.readiness.awaitCaughtUp(ctx)
		began := time.Now()
		request := rpc.HistoryRequest{Index: index, Offset: len(block), MaxBytes: size}
		answer, err := rpc.CallTarget[rpc.HistoryAnswer](ctx, a.port, from, rpc.MethodHistory, request)
		if err != nil || len(answer.Part) == 0 { // an older build does not know the method
			return nil
		}
		if took := time.Since(began); took < historyFastFetchMax {
			size = min(2*size, rpc.HistoryPartMax)
		} else {
			size = max(size/2, historyPartBytesMin)
			wait.Sleep(ctx, took)
		}
		if block = append(block, answer.Part...); len(block) >= answer.Size {
			return block
		}
	}
}

func (a historyService) answerHistory(
	_ context.Context, _ transport.Identity, asked rpc.HistoryRequest,
) (rpc.HistoryAnswer, error) {
	block, err := a.store.Block(asked.Index)
	if err != nil || asked.Offset < 0 || asked.Offset >= len(block) {
		return rpc.HistoryAnswer{}, err
	}
	part := block[asked.Offset:]
	if asked.MaxBytes > 0 {
		part = part[:min(len(part), asked.MaxBytes)]
	}
	return rpc.HistoryAnswer{Size: len(block), Part: part[:min(len(part), rpc.HistoryPartMax)]}, nil
}
