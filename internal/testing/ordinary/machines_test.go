package ordinary

import (
	"fmt"
	"time"
)

// machines are the nodes of a cluster, or the workers of a pool. They are numbered from 1.
type machines interface {
	running() []int
	name(i int) string
	zone(i int) string

	add() int
	stop(i int)
	kill(i int)
	restart(i int)
	drain(i int)
	uncordon(i int)
}

// nodes implements machines for the nodes of the cluster.
type nodes struct{ *day }

func (n nodes) running() []int    { return filter(n.cluster.Nodes(), n.cluster.Running) }
func (n nodes) name(i int) string { return fmt.Sprint("n", i) }
func (n nodes) stop(i int)        { n.cluster.Stop(i) }
func (n nodes) kill(i int)        { n.cluster.Kill(i) }
func (n nodes) restart(i int)     { n.cluster.Restart(i) }

func (n nodes) zone(i int) string {
	if len(n.zones) == 0 {
		return ""
	}
	return n.zones[(i-1)%len(n.zones)]
}

func (n nodes) add() int {
	i := n.cluster.Add()
	n.cluster.Advance(10 * time.Second) // until it may get a vote
	return i
}

func (n nodes) drain(i int) {
	n.must(n.cluster.Client().Drain(n.t.Context(), n.name(i), 0, "new kernel"))
}

func (n nodes) uncordon(i int) {
	n.must(n.cluster.Client().Uncordon(n.t.Context(), n.name(i), "done"))
}

// belongsTo reports whether machine i has that name, or is in the zone of that name.
func belongsTo(m machines, i int, name string) bool { return m.name(i) == name || m.zone(i) == name }
