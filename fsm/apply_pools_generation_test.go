package fsm

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A write with a generation changes only the pool that has it, and needs feature level 13.
func TestGenerationOfAPool(t *testing.T) {
	r := newRigAt(t, feature.Steady-1)
	r.do(&PutPool{Pool: "p"})
	first := r.m.View().Pool("p").Generation
	r.refuses(placement.Unsupported, &PutPool{Pool: "p", ChainsMax: 1, IfGeneration: first})
	r.refuses(placement.Unsupported, &DeletePool{Pool: "p", IfGeneration: first})
	r.do(&RaiseLevel{Level: feature.Steady})
	r.do(&PutPool{Pool: "p", ChainsMax: 1, IfGeneration: first})
	second := r.m.View().Pool("p").Generation
	r.refuses(placement.StaleGeneration, &PutPool{Pool: "p", ChainsMax: 2, IfGeneration: first})
	r.refuses(placement.StaleGeneration, &DeletePool{Pool: "p", IfGeneration: first})
	r.do(&DeletePool{Pool: "p", IfGeneration: second})
	r.refuses(placement.StaleGeneration, &PutPool{Pool: "p", IfGeneration: second})
}
