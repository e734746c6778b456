package simulator

import (
	"container/heap"
	"math"

	"github.com/holdfast-cluster/holdfast/placement"
)

// queue holds what will happen, by time. What falls on one instant happens in the
// order in which it was added.
type queue struct {
	events events
	count  uint64
}

type event struct {
	at    placement.Time
	order uint64
	do    func() error
}

func (q *queue) add(at placement.Time, do func() error) {
	q.count++
	heap.Push(&q.events, event{at, q.count, do})
}

// endOfTime is when nothing happens any more.
const endOfTime = placement.Time(math.MaxInt64)

// next returns when something happens next.
func (q *queue) next() placement.Time {
	if len(q.events) == 0 {
		return endOfTime
	}
	return q.events[0].at
}

func (q *queue) pop() event { return heap.Pop(&q.events).(event) } //nolint:errcheck // what was pushed

// events implements heap.Interface.
type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].order < e[j].order
}

// Push implements heap.Interface.
func (e *events) Push(x any) { *e = append(*e, x.(event)) } //nolint:errcheck // what queue.add pushes

// Pop implements heap.Interface.
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}
