package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// writeNewPool says what a new pool has, and what to run next.
func writeNewPool(w io.Writer, p *api.Pool) {
	start := "To start a worker, which runs your program once for each chain that it owns:\n" +
		"  holdfast run --pool " + p.ID + " -- PROGRAM\n"
	switch {
	case p.Slots != nil:
		fmt.Fprintf(w, "created pool %s with %s\n%s", p.ID, plural.Of(*p.Slots, "chain"), start)
	case p.OnDemand:
		fmt.Fprintf(w, "created pool %s, which gives each key a chain at its first use\n%s", p.ID, start)
		fmt.Fprintf(w, "Then, to use a key:\n  holdfast pool lookup %s KEY --create\n", p.ID)
	default:
		fmt.Fprintf(w, "created pool %s without chains\nTo add one:\n  holdfast chain create CHAIN --pool %[1]s\n%s", p.ID, start)
	}
}

func writePools(w io.Writer, pools []api.Pool) {
	if len(pools) == 0 {
		fmt.Fprintln(w, "There is no pool. To create one: holdfast pool create POOL --slots 64")
		return
	}
	fmt.Fprintln(w, "POOL\tKEYS\tON SILENCE\tWORKERS\tCHAINS\tVACANT\tSTATE")
	for i := range pools {
		p := &pools[i]
		keys, chains := "-", strconv.Itoa(p.Chains)
		if p.Slots != nil {
			keys = "slots"
		} else if p.OnDemand {
			keys = "on demand"
		}
		if p.ChainsMax != nil {
			chains += " of " + number(p.ChainsMax)
		}
		numbers := fmt.Sprintf("%d\t%s\t%d", p.Workers, chains, p.Vacant)
		if p.Stale != "" {
			numbers = "?\t" + chains + "\t?"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", p.ID, keys, p.OnSilence, numbers, poolState(p))
	}
}

// poolState returns the most important fact about a pool in a word or two.
func poolState(p *api.Pool) string {
	switch {
	case p.Deleted:
		return "deleted"
	case p.Stale != "":
		return leaseWords(p.Stale)
	case p.Workers == 0:
		return "no worker"
	case p.Brake != nil:
		return "braking"
	case p.Vacant > 0:
		return "vacant chains"
	case p.OnDemand && p.ChainsMax != nil && p.Chains >= *p.ChainsMax:
		return "full"
	}
	return "ok"
}

// poolWords says on one line what a pool has.
func poolWords(p *api.Pool) string {
	if p.Stale != "" {
		return plural.Of(p.Chains, "chain") + ", owners " + leaseWords(p.Stale)
	}
	text := plural.Of(p.Workers, "worker") + ", " + plural.Of(p.Chains, "chain")
	if p.Vacant > 0 {
		text += fmt.Sprintf(", %d vacant", p.Vacant)
	}
	switch {
	case p.Deleted:
		text += "; deleted"
	case p.Brake != nil:
		text += "; braking"
	}
	return text
}

// poolsInStatus is how many pools have a line of their own in the status.
const poolsInStatus = 3

// writePoolCounts writes the lines of the status about pools. The findings name those in trouble.
func writePoolCounts(w io.Writer, all *api.PoolCounts, stale string) {
	if all.Total > poolsInStatus {
		sum := &api.Pool{Workers: all.Workers, Chains: all.Chains, Vacant: all.Vacant, Stale: stale}
		fmt.Fprintf(w, "pools\t%d with %s; to list them: holdfast pool list\n", all.Total, poolWords(sum))
		return
	}
	title := "pools"
	for i := range all.List {
		p := all.List[i]
		p.Stale = cmp.Or(p.Stale, stale)
		fmt.Fprintf(w, "%s\t%s: %s\n", title, p.ID, poolWords(&p))
		title = ""
	}
}

// writePool writes the settings and the numbers of a pool, which has these workers; nil: they are not known.
func writePool(w io.Writer, p *api.Pool, workers []api.Worker) {
	fmt.Fprintf(w, "pool\t%s, %s\n", p.ID, poolState(p))
	if p.Deleted {
		fmt.Fprintln(w, "\tits name stays taken until its last chain is given back, or that lease has ended")
	}
	switch {
	case p.Slots != nil:
		fmt.Fprintf(w, "keys\tdivided among %s\n", plural.Of(*p.Slots, "slot"))
	case p.OnDemand:
		fmt.Fprintln(w, "keys\teach gets a chain at its first use")
	default:
		fmt.Fprintf(w, "keys\tthe ids of its chains; to add one: holdfast chain create CHAIN --pool %s\n", p.ID)
	}
	if p.OnSilence == api.OnSilenceContinue {
		fmt.Fprintln(w, "on silence\tcontinue: a worker that is cut off overlaps with its successor")
	} else {
		fmt.Fprintln(w, "on silence\tstop: a worker that no server answers stops before its lease ends")
	}
	chains := strconv.Itoa(p.Chains)
	if p.ChainsMax != nil {
		chains += " of at most " + number(p.ChainsMax)
	}
	fmt.Fprintf(w, "chains\t%s\n", chains)
	title := "settings"
	for _, words := range poolSettingWords(p.Settings) {
		fmt.Fprintf(w, "%s\t%s\n", title, words)
		title = ""
	}
	if p.Stale != "" {
		fmt.Fprintf(w, "workers\t%s; it had %d\n", NotKnown, p.Workers)
		return
	}
	if p.Vacant > 0 {
		fmt.Fprintf(w, "vacant\t%d; to see why: holdfast chain list --pool %s --vacant\n", p.Vacant, p.ID)
	}
	if b := p.Brake; b != nil && p.OnSilence == api.OnSilenceContinue {
		fmt.Fprintf(w, "brake\tmany workers have fallen silent; they may be at work, and keep their chains for another %s\n",
			kit.FormatCoarse(time.Duration(b.Left)))
	} else if b != nil {
		fmt.Fprintf(w, "brake\tmany workers have fallen silent, so none gets more than %s for another %s\n",
			plural.Of(b.ChainsMax, "chain"), kit.FormatCoarse(time.Duration(b.Left)))
	}
	if workers == nil {
		fmt.Fprintf(w, "workers\t%d; this token may not list them\n", p.Workers)
		return
	}
	if len(workers) == 0 && !p.Deleted {
		fmt.Fprintf(w, "workers\tnone; to start one: holdfast run --pool %s -- PROGRAM\n", p.ID)
		return
	}
	writeShares(w, workers)
}

// poolSettingWords describes the settings that are not the defaults. s may be nil.
func poolSettingWords(s *api.PoolSettings) (words []string) {
	if s == nil {
		return nil
	}
	add := func(form string, args ...any) { words = append(words, fmt.Sprintf(form, args...)) }
	if s.WorkerChainsMax != nil {
		add("worker-chains-max %d", *s.WorkerChainsMax)
	}
	if s.WorkersMin != nil {
		add("workers-min %d", *s.WorkersMin)
	}
	if s.Weight != nil {
		add("weight %g", *s.Weight)
	}
	for _, e := range s.Require {
		add("require %s", e)
	}
	for _, e := range s.Prefer {
		add("prefer %s", e)
	}
	if s.Placement == api.PlacementScorer {
		add("placement %s", s.Placement)
	}
	if s.Cooldown != nil {
		add("cooldown %s", kit.FormatSpan(time.Duration(*s.Cooldown)))
	}
	if s.HandoverTimeout != nil {
		add("handover-timeout %s", kit.FormatSpan(time.Duration(*s.HandoverTimeout)))
	}
	if s.Quarantine != nil && !*s.Quarantine {
		add("quarantine false")
	}
	return words
}

// writeHolds lists the names that are cordoned or draining.
func writeHolds(w io.Writer, holds []api.Hold) {
	title := "held names"
	for _, h := range holds {
		fmt.Fprintf(w, "%s\t%s: %s\n", title, quoted(h.Name), h.Eligibility)
		title = ""
	}
}

// writeShares counts workers, and says how evenly those that do not stop share chains and load.
func writeShares(w io.Writer, workers []api.Worker) {
	var chains, loads []float64
	states := map[string]int{}
	for i := range workers {
		states[workerStates(&workers[i])[0]]++
		if k := &workers[i]; !k.Stopping {
			chains = append(chains, float64(k.Chains))
			if k.Load != nil {
				loads = append(loads, *k.Load)
			}
		}
	}
	fmt.Fprintf(w, "workers\t%s\n", kit.Counts([]kit.Count{
		{N: states["active"], Name: "active"},
		{N: states["silent"], Name: "silent"},
		{N: states["stopping"], Name: "stopping"},
		{N: states["failing"], Name: "failing"},
		{N: states["not ready"], Name: "not ready"},
		{N: states["unreachable"], Name: "unreachable"},
		{N: states[hungProcess], Name: "with a hung process"},
		{N: states["cordoned"], Name: "cordoned"},
		{N: states["draining"], Name: "draining"},
		{N: states["drained"], Name: "drained"},
		{N: states["on probation"], Name: "on probation"},
	}))
	if len(chains) > 1 {
		fmt.Fprintf(w, "chains each\t%s\n", spread(chains))
	}
	if len(loads) > 1 {
		fmt.Fprintf(w, "load each\t%s\n", spread(loads))
	}
}

// spread returns the range and the mean of at least one value.
func spread(values []float64) string {
	least, most, sum := slices.Min(values), slices.Max(values), 0.0
	if least == most {
		return rounded(most)
	}
	for _, x := range values {
		sum += x
	}
	return fmt.Sprintf("%s to %s, mean %s", rounded(least), rounded(most), rounded(sum/float64(len(values))))
}

// rounded formats a number with three digits, or more if it has more before the point.
func rounded(x float64) string { return cmp.Or(kit.FormatNumber(x), "0") }

// sortBusiestFirst sorts workers by their measured load, and then by the number of their chains.
func sortBusiestFirst(workers []api.Worker) {
	slices.SortStableFunc(workers, func(a, b api.Worker) int {
		return cmp.Or(cmp.Compare(*cmp.Or(b.Load, new(0.0)), *cmp.Or(a.Load, new(0.0))), cmp.Compare(b.Chains, a.Chains))
	})
}

// sortTroubledFirst moves the workers that are not active to the front, and reports whether there are any.
func sortTroubledFirst(workers []api.Worker) bool {
	var troubled, active []api.Worker
	for i := range workers {
		if workerStates(&workers[i])[0] == "active" {
			active = append(active, workers[i])
		} else {
			troubled = append(troubled, workers[i])
		}
	}
	copy(workers, slices.Concat(troubled, active))
	return len(troubled) > 0
}

// hungProcess is the state of a worker that reports a process that hangs. The API calls it unreachable, but its
// other processes may well answer.
const hungProcess = "hung process"

// conditionWords returns the state that a condition gives a worker, and its cause.
func conditionWords(c api.Condition) (state, why string) {
	if chain, details := findings.ParseHangs(c.Why); chain != "" && c.Kind == api.WorkerUnreachable {
		return hungProcess, details
	}
	return strings.ReplaceAll(c.Kind, "-", " "), c.Why
}

// workerStates returns all that is special about a worker, the most important first, or else "active".
func workerStates(k *api.Worker) (states []string) {
	switch {
	case k.Silent:
		states = append(states, "silent")
	case k.Stopping:
		states = append(states, "stopping")
	}
	for _, c := range k.Conditions {
		state, _ := conditionWords(c)
		states = append(states, state)
	}
	switch {
	case k.Eligibility == "draining" && k.Chains == 0:
		states = append(states, "drained")
	case k.Eligibility == "draining" || k.Eligibility == "cordoned":
		states = append(states, k.Eligibility)
	}
	if k.ProbationUntil != 0 {
		states = append(states, "on probation")
	}
	if len(states) == 0 {
		return []string{"active"}
	}
	return states
}

// writeWorkers lists workers, without the columns that are empty for all.
func writeWorkers(w io.Writer, workers []api.Worker, stale string, now api.ClusterTime, wide bool) {
	rows := [][]string{{
		"WORKER", "NAME", "ADDRESS", "ZONE", "WEIGHT", "CHAINS", "LOAD", "JOINED", "RENEWED", "STATE", "LABELS",
	}}
	weighted := slices.ContainsFunc(workers, func(k api.Worker) bool { return k.Weight != 0 && k.Weight != 1 })
	for i := range workers {
		k := &workers[i]
		load, renewed, labelled := "", "", ""
		if k.Load != nil {
			load = rounded(*k.Load)
		}
		if k.RenewedAgo != nil {
			renewed = kit.FormatCoarse(time.Duration(*k.RenewedAgo)) + " ago"
		}
		if wide && len(k.Labels) > 0 {
			labelled = labels(k.Labels)
		}
		weight := ""
		if weighted {
			weight = rounded(k.Weight)
		}
		chains := strconv.Itoa(k.Chains)
		if k.ChainsMax != nil {
			chains += " of " + number(k.ChainsMax)
		}
		state := strings.Join(workerStates(k), ", ")
		joined := kit.FormatUntil(k.Since, now)
		if stale != "" {
			state = NotKnown
			joined = "" // cluster time stands still
		}
		rows = append(rows, []string{
			k.Node, string(k.Name), string(k.Address), string(k.Zone), weight, chains, load,
			joined, renewed, state, labelled,
		})
	}
	fmt.Fprintln(w)
	writeFilledColumns(w, rows)
	if stale == "" {
		writeWorkerCauses(w, workers, now)
	}
}

// writeWorkerCauses says why workers have their states.
func writeWorkerCauses(w io.Writer, workers []api.Worker, now api.ClusterTime) {
	gap := "\n"
	write := func(k *api.Worker, state, why string) {
		fmt.Fprintf(w, "%s%s\t%s: %s\n", gap, k.Node, state, why)
		gap = ""
	}
	for i := range workers {
		k := &workers[i]
		for _, c := range k.Conditions {
			state, why := conditionWords(c)
			write(k, state, why)
		}
		if k.DrainBlocked != "" {
			write(k, "draining", k.DrainBlocked)
		}
		if k.ProbationUntil != 0 {
			write(k, "on probation", "workers with its name have crashed; ends "+kit.FormatUntil(k.ProbationUntil, now))
		}
	}
}

// writeFilledColumns writes a table whose first row has the titles. It leaves out the columns
// that are empty in all other rows.
func writeFilledColumns(w io.Writer, rows [][]string) {
	var filled []int
	for i := range rows[0] {
		if slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "" }) {
			filled = append(filled, i)
		}
	}
	cells := make([]string, len(filled))
	for _, row := range rows {
		for k, i := range filled {
			cells[k] = kit.Dash(row[i])
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
}
