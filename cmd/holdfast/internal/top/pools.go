package top

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

const (
	poolsMax  = 6 // rows, except on the page of pools in a tall terminal
	sharesMax = 6 // rows of the histogram of what workers own
)

// pools returns the numbers of the pools, which are 0 if there are none.
func (s *State) pools() *api.PoolCounts { return cmp.Or(s.Overview.Status.Pools, &api.PoolCounts{}) }

// pooled returns the chain with an id if it belongs to a pool, or nil.
func (s *State) pooled(id string) *api.Chain {
	i, ok := slices.BinarySearchFunc(s.Chains, id, func(c api.Chain, id string) int { return strings.Compare(c.ID, id) })
	if !ok || s.Chains[i].Spec.Pool == "" {
		return nil
	}
	return &s.Chains[i]
}

// readWorkers reads all workers of the pool, and sorts them by what they own.
func (a *Answer) readWorkers(ctx context.Context, c *client.Client, noted client.CallOption) error {
	a.Workers, a.Quarantined = nil, nil
	for page := (client.Page{Limit: api.LimitMax}); ; {
		list, err := c.Workers(ctx, a.Ask.Pool, page, client.At(api.Stale), noted)
		if err != nil {
			return err
		}
		a.Workers = append(a.Workers, list.Workers...)
		a.Quarantined = append(a.Quarantined, list.Quarantined...)
		page.After = string(list.Next)
		if list.Next == "" {
			slices.SortStableFunc(a.Workers, func(a, b api.Worker) int { return b.Chains - a.Chains })
			return nil
		}
	}
}

// poolsBriefly draws the pools on the first page, those with the most vacant chains first.
func (p *Picture) poolsBriefly(w *world, v *View) {
	pools := slices.Clone(w.pools().List)
	if len(pools) == 0 {
		return
	}
	slices.SortStableFunc(pools, func(a, b api.Pool) int { return b.Vacant - a.Vacant })
	most := poolsMax
	if v.Height > 0 {
		most = min(most, max(1, (p.room(v)-len(w.nodes))/3))
	}
	pools = pools[:min(len(pools), most)]
	p.poolRows(w, v, pools, "")
	how := "A bar is the share that has an owner. p shows the workers."
	if v.Height == 0 {
		how = "A bar is the share that has an owner. For more: holdfast pool list"
	}
	if w.stale != "" {
		how = "Only a leader knows which workers run."
	}
	if more := w.pools().Total - len(pools); more > 0 {
		how = "And " + plural.Grouped(more, "more pool", "more pools") + ". " + how
	}
	p.add(v.Width, span{plain, " " + how})
	p.add(v.Width)
}

// poolRows draws a row for each pool.
func (p *Picture) poolRows(w *world, v *View, pools []api.Pool, chosen string) {
	var names, workers, chains int // widths
	for i := range pools {
		names = min(nameMax, max(names, displaywidth.String(pools[i].ID)))
		workers, chains = max(workers, len(num(pools[i].Workers))), max(chains, len(num(pools[i].Chains)))
	}
	count := func(n, width int, one, many string) string {
		number, word, _ := strings.Cut(plural.Grouped(n, one, many), " ")
		return fmt.Sprintf("  %*s %-*s", width, number, len(many), word)
	}
	for i := range pools {
		pool, mark := &pools[i], " "
		if pool.ID == chosen {
			mark = ">"
		}
		if w.stale != "" {
			size := count(pool.Chains, chains, "chain", "chains") + "  owners "
			p.add(v.Width, span{bold, mark}, span{plain, pad(pool.ID, names) + size}, w.stalePool(pool))
			continue
		}
		state, width := stateOf(pool), v.Width/6
		owned := (pool.Chains - pool.Vacant) * width / max(1, pool.Chains) // rounded down, so that one vacant chain shows
		p.add(v.Width, span{bold, mark}, span{plain, pad(pool.ID, names)},
			span{plain, count(pool.Workers, workers, "worker", "workers") + count(pool.Chains, chains, "chain", "chains")},
			span{state.style, "  " + strings.Repeat("━", owned) + strings.Repeat("─", width-owned) + "  "}, state)
	}
}

// stateOf says whether all chains of a pool have an owner.
func stateOf(pool *api.Pool) span {
	vacant := num(pool.Vacant) + " vacant"
	switch {
	case pool.Deleted:
		return span{plain, "deleted"}
	case pool.Brake != nil:
		return span{short, vacant + ", braking"}
	case pool.Vacant > 0 && pool.Workers == 0:
		return span{gone, vacant}
	case pool.Vacant > 0:
		return span{short, vacant}
	case pool.Chains == 0:
		return span{plain, "no chain yet"}
	}
	return span{plain, "all owned"}
}

// poolsPage draws the pools, and the workers of the chosen one.
func (p *Picture) poolsPage(w *world, v *View) {
	pools := w.pools().List
	switch {
	case w.past:
		p.say(v, says{bold, "Pools are known only for the present.", "Press end."})
		return
	case len(pools) == 0:
		p.say(v, says{bold, "There is no pool.", "To create one: holdfast pool create POOL --slots 64"})
		return
	}
	at := slices.IndexFunc(pools, func(pool api.Pool) bool { return pool.ID == v.Pool })
	most := max(1, min(poolsMax, p.room(v)/5))
	first := max(0, at-most+1)
	shown := pools[first:min(len(pools), first+most)]
	p.poolRows(w, v, shown, v.Pool)
	if more := w.pools().Total - len(shown); more > 0 {
		p.add(v.Width, span{plain, " And " + num(more) + " more; to list all: holdfast pool list"})
	}
	p.add(v.Width)
	if w.Answer.Ask.Pool == v.Pool {
		p.quarantined(v, w.Answer.Quarantined)
	}
	switch a := &w.Answer; {
	case at < 0:
		p.add(v.Width, span{plain, " Choose a pool with ↑ and ↓."})
		return
	case a.Ask.Pool != v.Pool:
		p.add(v.Width, span{plain, " Asking for the workers of " + v.Pool + "."})
	case a.Trouble != "":
		p.wrap(v.Width-1, 1, span{plain, " " + findings.Sentence(a.Trouble)})
	case w.stale != "":
		workers := plural.Grouped(len(a.Workers), "worker", "workers")
		p.add(v.Width, span{short, " When last known, it had " + workers + "."})
		if len(a.Workers) > 0 {
			p.workers(v, a.Workers)
		}
	case len(a.Workers) == 0:
		p.add(v.Width, span{plain, " It has no worker. To start one: holdfast run --pool " + v.Pool + " -- PROGRAM"})
	default:
		p.workers(v, a.Workers)
	}
	p.add(v.Width)
	p.events(w, v, v.Pool)
}

// quarantined names the first chain that is blamed for crashes.
func (p *Picture) quarantined(v *View, all []api.QuarantinedChain) {
	if len(all) == 0 {
		return
	}
	text := fmt.Sprintf(" %s is quarantined: %s. To release it: holdfast chain retry %[1]s", all[0].Chain, all[0].Why)
	if len(all) > 1 {
		text += " (and " + num(len(all)-1) + " more)"
	}
	p.wrap(v.Width-1, 1, span{gone, text})
	p.add(v.Width)
}

// troubleOf returns why a worker gets fewer chains than others, or cannot be reached, or "".
func troubleOf(k *api.Worker) string {
	var states []string
	for _, c := range k.Conditions {
		states = append(states, strings.ReplaceAll(c.Kind, "-", " "))
	}
	if k.Eligibility != "" && k.Eligibility != "eligible" { // an older server leaves it out
		states = append(states, k.Eligibility)
	}
	if k.ProbationUntil != 0 {
		states = append(states, "on probation")
	}
	return strings.Join(states, ", ")
}

// troubledFirst returns the workers with those in trouble at the front.
func troubledFirst(all []api.Worker) []api.Worker {
	var troubled, others []api.Worker
	for i := range all {
		if troubleOf(&all[i]) != "" {
			troubled = append(troubled, all[i])
		} else {
			others = append(others, all[i])
		}
	}
	return append(troubled, others...)
}

// workers lists those in trouble, and those that own most. If there is no room for all, a histogram comes first.
func (p *Picture) workers(v *View, all []api.Worker) {
	reserved := 5 // rows, for the events
	if v.hasHeadings() {
		reserved++
	}
	if len(all) > p.room(v)-reserved {
		p.shares(v, all)
		p.add(v.Width)
	}
	shown := troubledFirst(all)[:min(len(all), max(1, p.room(v)-reserved))]
	var ids, names, addresses int // widths
	for i := range shown {
		k := &shown[i]
		ids = max(ids, len(k.Node))
		names = min(2*nameMax, max(names, displaywidth.String(string(k.Name))))
		addresses = min(2*nameMax, max(addresses, len(k.Address)))
	}
	if v.hasHeadings() {
		ids = max(ids, len("WORKER"))
		names = max(names, len("NAME"))
		addresses = max(addresses, len("ADDRESS"))
		headings := " " + pad("WORKER", ids+2) + pad("NAME", names+2) + pad("ADDRESS", addresses+2) + "OWNS"
		p.add(v.Width, span{plain, headings})
	}
	for i := range shown {
		k := &shown[i]
		owns := span{plain, plural.Grouped(k.Chains, "chain", "chains")}
		if k.ChainsMax != nil {
			owns.text = num(k.Chains) + " of " + plural.Grouped(*k.ChainsMax, "chain", "chains")
		}
		if trouble := troubleOf(k); trouble != "" {
			owns = span{short, owns.text + ", " + trouble}
		}
		if k.Load != nil {
			owns.text += ", load " + strconv.FormatFloat(*k.Load, 'g', 4, 64)
		}
		if k.Stopping {
			owns = span{moving, owns.text + ", stopping"}
		}
		who := " " + pad(k.Node, ids+2) + pad(string(k.Name), names) + "  " + pad(string(k.Address), addresses) + "  "
		p.add(v.Width, span{plain, who}, owns)
	}
	if more := len(all) - len(shown); more > 0 {
		p.add(v.Width, span{plain, " And " + num(more) + " more: holdfast pool show " + v.Pool + " --all"})
	}
}

// shares draws how many workers own how many chains. Those that own most come first in all.
func (p *Picture) shares(v *View, all []api.Worker) {
	most, least := all[0].Chains, all[len(all)-1].Chains
	step := (most-least)/sharesMax + 1
	workers := make([]int, (most-least)/step+1)
	for i := range all {
		workers[(all[i].Chains-least)/step]++
	}
	largest, width, label := slices.Max(workers), v.Width/2, 2*len(num(most))+len(" to  chains")
	for i, n := range slices.Backward(workers) {
		from := least + i*step
		owns := plural.Grouped(from, "chain", "chains")
		if to := min(most, from+step-1); to > from {
			owns = num(from) + " to " + num(to) + " chains"
		}
		filled := strings.Repeat("━", (n*width+largest-1)/largest)
		workers := plural.Grouped(n, "worker", "workers")
		p.add(v.Width, span{plain, fmt.Sprintf(" %*s  %s %s", label, owns, filled, workers)})
	}
}

// pooledChain draws the page of a chain of a pool: who owns it, and what happened to it.
func (p *Picture) pooledChain(w *world, v *View) {
	c := w.pooled(v.Chain)
	s := says{bold, c.ID + " is in pool " + string(c.Spec.Pool) + ".", ""}
	switch o := c.Owner; {
	case w.past:
	case o != nil && w.stale != "":
		s.tone = short
		s.more = fmt.Sprintf("Its owner is not known. It was %s, with token %d.", o.Node, o.Token)
	case o != nil:
		s.more = fmt.Sprintf("%s owns it, with token %d.", o.Node, o.Token)
		if about := slices.DeleteFunc([]string{string(o.Name), o.Address}, func(s string) bool { return s == "" }); len(about) > 0 {
			s.more += " That is " + strings.Join(about, " at ") + "."
		}
	case c.Vacant != nil:
		s.tone, s.more = short, "It has no owner: "+c.Vacant.Why+"."
	}
	if q := c.Quarantine; q != nil && c.Owner != nil && !w.past { // a vacancy has it as its reason
		s.tone = short
		s.more += " It is quarantined: " + string(q.Error) + "."
	}
	if c.Key != "" {
		s.more = strings.TrimSpace("Its key is “" + c.Key + "”. " + s.more)
	}
	p.say(v, s)
	if a := &w.Answer; !w.past && c.Vacant == nil && a.Ask.Chain == c.ID && a.Why != nil {
		p.wrap(v.Width-1, 1, span{plain, " " + findings.Sentence(a.Why.Text)})
		p.add(v.Width)
	}
	p.decisions(w, v)
}
