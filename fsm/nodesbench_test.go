package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// BenchmarkHalfTheNodesFail lets half of the nodes turn suspect and return.
func BenchmarkHalfTheNodesFail(b *testing.B) {
	for _, nodes := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(nodes), func(b *testing.B) {
			r := newRig(b)
			var join, fail, back []Op
			for i := range nodes {
				id := placement.NodeID(fmt.Sprint("n", i))
				join = append(join, Op{Body: r.announce(id, string(id), "run")})
			}
			apply := func(ops []Op) {
				for part := range slices.Chunk(ops, BatchOpsMax) {
					v := r.m.View()
					r.m.applyBatch(v.Index+1, v.Term, &Batch{Level: Level, Now: r.now, Ops: part})
				}
			}
			apply(join)
			for i := range nodes / 2 {
				n := r.m.View().Node(placement.NodeID(fmt.Sprint("n", i)))
				fail = append(fail, Op{Body: &Observe{n.ID, n.Incarnation, placement.NodeSuspect}})
				back = append(back, Op{Body: &Observe{n.ID, n.Incarnation, placement.NodeAlive}})
			}
			for b.Loop() {
				r.now = r.now.Add(time.Hour)
				apply(fail)
				apply(back)
			}
		})
	}
}
