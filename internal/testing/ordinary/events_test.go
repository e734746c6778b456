package ordinary

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// event causes one event. It reports whether that was only a brief absence, which is no reason to move a vote.
func (d *day) event() (brief bool) {
	kind := oneOf(d, "restart", "crash", "restart all", "lose", "drain", "drain each", "join", "score")
	m := oneOf[machines](d, nodes{d}, d.hosts, d.hosts)
	i := oneOf(d, m.running()...)
	switch kind {
	case "restart", "crash":
		away := oneOf(d, time.Second, 20*time.Second)
		d.tell("%s %s, which is away for %v", kind, m.name(i), away)
		if kind == "crash" {
			m.kill(i)
		} else {
			m.stop(i)
		}
		d.cluster.Advance(away)
		m.restart(i)
		return away == time.Second
	case "restart all":
		d.restartAll()
		return true
	case "lose":
		d.lose(m, oneOf(d, m.name(i), cmp.Or(m.zone(i), m.name(i))))
	case "drain":
		d.drainAndUncordon(m, i)
	case "drain each":
		for _, i := range m.running() {
			d.drainAndUncordon(m, i)
		}
	case "join":
		d.tell("join %s", m.name(m.add()))
	case "score":
		d.scoreZero(oneOf(d, d.hosts.running()...))
	}
	return false
}

// restartAll stops all nodes at nearly the same time, as a script does, and starts them again.
func (d *day) restartAll() {
	all := nodes{d}.running()
	d.rng.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	longest := oneOf(d, 10*time.Millisecond, 10*time.Millisecond, 100*time.Millisecond, time.Second)
	gap := time.Duration(d.rng.Int64N(int64(longest))).Truncate(time.Microsecond)
	d.tell("stop the nodes %v, %v apart, and start them again", all, gap)
	var stops sync.WaitGroup // Stop waits for the end of a node, and a signal does not
	for _, i := range all {
		stops.Go(func() { d.cluster.Stop(i) })
		d.cluster.Advance(gap)
	}
	stops.Wait()
	for _, i := range all {
		d.cluster.Restart(i)
	}
}

// lose ends a machine or a zone for good, unless no cluster could survive that.
func (d *day) lose(m machines, name string) {
	if _, vote := m.(nodes); vote && !slices.Contains(d.survivableLosses(), name) {
		return
	}
	lost := filter(m.running(), func(i int) bool { return belongsTo(m, i, name) })
	if m == d.hosts && !d.work.survives(lost) {
		return
	}
	d.tell("lose %s", name)
	for _, i := range lost {
		m.kill(i)
	}
}

// drainAndUncordon empties a machine and returns it to service, if the others have room for its copies.
func (d *day) drainAndUncordon(m machines, i int) {
	if m == d.hosts {
		if len(m.running()) <= d.copies {
			return
		}
		d.drained = i
	}
	d.tell("drain %s", m.name(i))
	m.drain(i)
	d.expect(d.checkPlacement)
	d.cluster.Advance(oneOf(d, 0, 3*time.Second))
	d.tell("uncordon %s", m.name(i))
	m.uncordon(i)
	d.drained = 0
}

// scoreZero gives one host the score 0, and all others the score 1. The table lasts until the next one.
func (d *day) scoreZero(low int) {
	if d.unscored {
		return
	}
	chains := oneOf(d, []string{"*"}, d.chains)
	var rows []api.ScoreRow
	for _, chain := range chains {
		for host := 1; host <= hostsMax; host++ {
			row := api.ScoreRow{Chain: chain, Node: d.hosts.name(host), Score: 1}
			if host == low {
				row.Score = 0
			}
			rows = append(rows, row)
		}
	}
	d.tell("give %s the score 0, in %d rows", d.hosts.name(low), len(chains))
	d.must(d.cluster.Client().PutScores(d.t.Context(), "heat", rows, 2*time.Hour))
	d.low = low
	d.wasLow[low] = true
}
