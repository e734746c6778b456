package assign

import (
	"maps"
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sizeOne is the weight of a worker that names none.
const sizeOne = float64(placement.ScoreOne)

// worker is what the index knows of a worker.
type worker struct {
	id     placement.Incarnation
	state  *placement.Worker
	size   float64
	groups []*group

	owns    amount // with the chains that are on their way to it, without those that it gives back
	runs    amount // those of them that are not starting
	giving  int    // chains that it gives back
	open    int    // those of them for balance
	cooling int
	offered btree.Map[int, *class] // the classes of its movable chains, until a ranking finds none

	live  bool // it has a fresh lease
	heard bool // it had one at some time
	tried bool // it has had a chain
	takes bool // it is live, and the state lets it get chains
	room  bool // it takes chains, and has fewer than its limits allow

	health
	touched bool
}

// Add adds a worker. It gets no chains before [Pool.Allow]. Its chains must be read afterwards.
func (p *Pool) Add(state *placement.Worker, now placement.Time) {
	w := &worker{id: state.ID, state: state, size: state.Size()}
	p.workers[w.id] = w
	p.named[state.Name] = append(p.named[state.Name], w)
	for _, g := range p.groups.Values() {
		p.enrol(w, g)
	}
	p.roster.joined(state.Since, now, p.takers == 0)
	p.review(w, now)
}

// Read follows a change of a worker that has been added.
func (p *Pool) Read(state *placement.Worker, now placement.Time) {
	w := p.workers[state.ID]
	old := w.state
	w.state = state
	if old.Weight == state.Weight && old.ChainsMax == state.ChainsMax && old.Eligibility == state.Eligibility &&
		slices.Equal(old.Conditions, state.Conditions) {
		return
	}
	if w.live && !old.Open() && state.Open() {
		p.roster.arrived(now, now, p.takers == 0)
	}
	p.take(w, false)
	p.unrank(w)
	w.size = state.Size()
	p.take(w, w.live && state.Open())
	p.review(w, now)
}

// Remove removes a worker whose session has ended.
func (p *Pool) Remove(id placement.Incarnation, now placement.Time) {
	w := p.workers[id]
	if w == nil {
		return
	}
	p.Allow(id, false, now)
	p.wakes.Delete(id)
	p.judged.Delete(id)
	delete(p.workers, id)
	name := w.state.Name
	p.named[name] = slices.DeleteFunc(p.named[name], func(other *worker) bool { return other == w })
	if len(p.named[name]) == 0 {
		delete(p.named, name)
	}
	p.roster.left(w.heard, now)
}

// Allow says whether a worker has a fresh lease, so that it may get chains, and be asked for some. It
// reports whether that has changed.
func (p *Pool) Allow(id placement.Incarnation, live bool, now placement.Time) bool {
	w := p.workers[id]
	if w == nil || w.live == live {
		return false
	}
	w.live = live
	p.live += signOf(live)
	if live && !w.heard {
		w.heard = true
		p.roster.unheard--
	}
	p.roster.change(now)
	p.take(w, live && w.state.Open())
	p.touch(w)
	return true
}

// take sets whether a worker takes chains.
func (p *Pool) take(w *worker, takes bool) {
	if w.takes == takes {
		return
	}
	sign := signOf(takes)
	w.takes = takes
	p.newTaker = p.newTaker || takes
	p.takers += sign
	p.capacity += int64(sign) * int64(w.size*sizeOne)
	p.shared.add(w.owns, sign)
}

func signOf(add bool) int {
	if add {
		return +1
	}
	return -1
}

// Takes reports whether a worker may get a chain for balance now.
func (p *Pool) Takes(id placement.Incarnation) bool {
	p.rank()
	w := p.workers[id]
	return w != nil && w.room && !w.distrusted && w.onTrial() == w.probation
}

// Starting returns the chains that may yet fail to start, in order.
func (p *Pool) Starting() []placement.ChainID { return p.starting.Keys() }

// Named returns how many workers have a name.
func (p *Pool) Named(name string) int { return len(p.named[name]) }

func (p *Pool) workerAt(node placement.NodeID) *worker {
	if _, id, ok := placement.ParseWorkerNode(node); ok {
		return p.workers[id]
	}
	return nil
}

// touch notes that the ranks of a worker are out of date.
func (p *Pool) touch(w *worker) {
	p.rests = placement.Never
	if !w.touched {
		w.touched = true
		p.touched = append(p.touched, w)
	}
}

// allWorkers returns the workers, oldest first.
func (p *Pool) allWorkers() (list []*worker) {
	for _, id := range slices.Sorted(maps.Keys(p.workers)) {
		list = append(list, p.workers[id])
	}
	return list
}

func (p *Pool) touchAll() {
	for _, w := range p.allWorkers() {
		p.touch(w)
	}
}

// rank brings the rankings up to date.
func (p *Pool) rank() {
	for _, w := range p.touched {
		w.touched = false
		p.rankWorker(w)
	}
	clear(p.touched)
	p.touched = p.touched[:0]
}

func (p *Pool) rankWorker(w *worker) {
	most, has := p.state.ChainsMaxOf(w.state), w.owns.chains+w.giving
	full := most > 0 && has >= most
	if room := w.takes && !full && (p.limit == 0 || has < p.limit); room != w.room {
		w.room = room
		p.rooms += signOf(room)
	}
	fill := p.fill(w, amount{})
	rankIf(w.takes, &p.fills, w, fill)
	rankIf(w.takes && full, &p.full, w, 0)
	rankIf(w.room && w.probation, &p.spare, w, fill)
	rankIf(w.live && p.mustShed(w) != "", &p.shedding, w, 0)
	for _, g := range w.groups {
		rankIf(w.room && w.onTrial() == w.probation, g.of(w.size), w, fill)
	}
	for _, k := range w.offered.Values() {
		c, offers := p.lightest(w, k)
		if offers && w.takes && w.open < p.budget()/2 {
			k.givers.Put(w.id, p.keeps(w, k)-p.weigh(c.amount)/w.size)
		} else {
			k.givers.Delete(w.id)
		}
		if !offers {
			w.offered.Delete(k.id)
		}
	}
}

// unrank takes a worker out of the rankings for its size, which is about to change.
func (p *Pool) unrank(w *worker) {
	for _, g := range w.groups {
		g.of(w.size).Delete(w.id)
	}
}

func rankIf(listed bool, set *ranked.Set[placement.Incarnation, float64], w *worker, rank float64) {
	if listed {
		set.Put(w.id, rank)
	} else {
		set.Delete(w.id)
	}
}
