package scoring

import "github.com/holdfast-cluster/holdfast/placement"

// LowCopy is a copy that scores below the floor. In a pool, it is a chain on its worker.
type LowCopy struct {
	Chain placement.ChainID
	Node  placement.NodeID
	Score placement.Score
	Floor placement.Score // of the chain
	Waits string          // the name of the scheduler's gate that keeps the copy there
}
