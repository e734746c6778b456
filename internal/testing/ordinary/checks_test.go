package ordinary

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// checkPlacement checks that every chain has its copies on suitable hosts, and can be used.
func (d *day) checkPlacement() error {
	if d.cluster.Leader() == 0 {
		return errors.New("leader: there is none")
	}
	want := min(d.copies, len(d.hosts.running()))
	held := map[int]int{}
	for _, chain := range d.chains {
		holders := d.work.holders(chain)
		switch {
		case len(holders) != want:
			return fmt.Errorf("copies: %s is on %v, want %d copies", chain, holders, want)
		case slices.Contains(holders, d.drained):
			return fmt.Errorf("drain: %s stays on %v", chain, holders)
		case slices.Contains(holders, d.low) && d.canLeaveLowHost(holders):
			return fmt.Errorf("score: %s stays on %v", chain, holders)
		}
		for _, host := range holders {
			held[host]++
		}
	}
	if err := d.checkShares(held, want); err != nil {
		return err
	}
	for _, chain := range d.chains {
		if err := d.work.use(chain); err != nil {
			return fmt.Errorf("use of %s: %w", chain, err)
		}
	}
	return d.checkOwners()
}

// checkOwners checks that owners follow the sizes of the hosts. A good host must not own clearly more than its share
// while another one, which has a copy of one of these chains, lacks a whole chain of its own share.
func (d *day) checkOwners() error {
	if d.copies == 1 || (d.evictShare != 0 && d.low != 0) {
		return nil // owners have no choice, or the user has asked that hosts rest
	}
	owners := map[string]int{}
	owned := map[int]int{}
	good := d.goodHosts()
	for _, chain := range d.chains {
		if owner := d.cluster.Owner(chain); slices.Contains(good, owner) {
			owners[chain] = owner
			owned[owner]++
		}
	}
	surplus := func(host int) int { return owned[host] - d.shareOf(host, good, len(owners)) }
	for chain, owner := range owners {
		if surplus(owner) <= 1+owned[owner]/10 {
			continue
		}
		for _, host := range d.work.holders(chain) {
			if slices.Contains(good, host) && surplus(host) < 0 {
				return fmt.Errorf("owners: %s does not go from %d to %d: %v", chain, owner, host, owned)
			}
		}
	}
	return nil
}

// goodHosts returns the hosts that should get chains.
func (d *day) goodHosts() []int {
	return filter(d.hosts.running(), func(host int) bool { return host != d.low && host != d.drained })
}

// inZoneOf returns those of the hosts that are in the same zone as one.
func (d *day) inZoneOf(one int, hosts []int) []int {
	return filter(hosts, func(host int) bool { return d.hosts.zone(host) == d.hosts.zone(one) })
}

// canLeaveLowHost reports whether a good host could take the copy of the low one without crowding a zone.
func (d *day) canLeaveLowHost(holders []int) bool {
	others := filter(holders, func(host int) bool { return host != d.low })
	return slices.ContainsFunc(d.goodHosts(), func(host int) bool {
		return !slices.Contains(holders, host) && len(d.inZoneOf(host, others)) <= len(d.inZoneOf(d.low, others))
	})
}

// checkShares checks that each good host has at least half of its share of the copies. A worker may have fewer only if
// short sessions make up its whole share, because lasting chains must not move to even those out. It may have none only
// if the pool is exactly even.
func (d *day) checkShares(held map[int]int, copies int) error {
	all := d.hosts.running()
	for _, host := range d.goodHosts() {
		if d.evictShare != 0 && d.wasLow[host] {
			continue // the user has asked that it rests for half an hour
		}
		// A host gets at most one copy of each chain, and so may its whole zone.
		share := min(d.shareOf(host, all, len(d.chains)*copies), len(d.chains))
		if d.hosts.zone(host) != "" {
			share = min(share, d.shareOf(host, d.inZoneOf(host, all), len(d.chains)))
		}
		p, isPool := d.work.(*pool)
		if isPool && held[host]+p.sessionsOn(host) >= share && (held[host] > 0 || d.isEvenWithSessions(held, all)) {
			continue
		}
		if held[host] < share/2 {
			return fmt.Errorf("share: %s has less than half of %d: %v", d.hosts.name(host), share, held)
		}
	}
	return nil
}

// isEvenWithSessions reports whether no worker has more than its share of the chains and short sessions together.
func (d *day) isEvenWithSessions(held map[int]int, workers []int) bool {
	return !slices.ContainsFunc(workers, func(worker int) bool {
		return held[worker] > d.shareOf(worker, workers, chainCount+sessionsAtOnce)
	})
}

// A worker that runs only short sessions is no fault while a move could not make the pool more even.
func TestEvenWithSessions(t *testing.T) {
	d := &day{sizes: []float64{3, 1, 1}}
	for _, test := range []struct {
		name string
		held map[int]int
		want bool
	}{
		{"all have their shares", map[int]int{1: 9, 2: 3, 3: 3, 4: 9}, true},
		{"a large worker has one more", map[int]int{1: 10, 2: 3, 3: 2, 4: 9}, false},
		{"a small worker has one more", map[int]int{1: 9, 2: 4, 3: 3, 4: 8}, false},
	} {
		if got := d.isEvenWithSessions(test.held, []int{1, 2, 3, 4, 5}); got != test.want {
			t.Errorf("%s: the pool is even: %v, want %v", test.name, got, test.want)
		}
	}
}

// shareOf returns how many of the copies one host gets if the hosts divide them by their sizes.
func (d *day) shareOf(one int, hosts []int, copies int) int {
	total := 0.0
	for _, host := range hosts {
		total += d.size(host)
	}
	return int(float64(copies) * d.size(one) / total)
}

// survivableLosses returns the running nodes and the zones without which a majority of the voters would still run.
func (d *day) survivableLosses() []string {
	state, err := d.cluster.Client(d.cluster.WaitLeader()).Raft(d.t.Context())
	d.must(state, err)
	votes := map[string]bool{}
	voters := 0
	for _, server := range state.Servers {
		if server.Voter {
			votes[string(server.Node)] = true
			voters++
		}
	}
	m := nodes{d}
	names := slices.Clone(d.zones)
	for _, i := range m.running() {
		names = append(names, m.name(i))
	}
	return slices.DeleteFunc(names, func(name string) bool {
		left := filter(m.running(), func(i int) bool { return votes[m.name(i)] && !belongsTo(m, i, name) })
		return len(left) <= voters/2
	})
}

// checkVoters checks that the voters survive as many losses as before. After a brief absence, they must survive the
// same ones.
func (d *day) checkVoters(before []string, brief bool) error {
	if len(nodes{d}.running()) < d.cluster.Len() {
		return nil // a node is lost for good
	}
	now := d.survivableLosses()
	changed := slices.ContainsFunc(before, func(name string) bool { return !slices.Contains(now, name) })
	if len(now) < len(before) || (brief && changed) {
		return fmt.Errorf("voters: they survived the loss of any of %v, and now of %v", before, now)
	}
	return nil
}

// checkRest checks that no copy, owner or leader changes for longer than a copy is kept from moving back.
func (d *day) checkRest() error {
	describe := func() []string {
		all := []string{fmt.Sprint("leader ", d.cluster.Leader())}
		for _, chain := range d.chains {
			all = append(all, fmt.Sprintf("%s on %v, owner %d", chain, d.work.holders(chain), d.cluster.Owner(chain)))
		}
		return all
	}
	first := describe()
	for end := time.Now().Add(25 * time.Second); time.Now().Before(end); {
		d.cluster.Advance(250 * time.Millisecond)
		for i, now := range describe() {
			if now != first[i] {
				return fmt.Errorf("rest: first %s, and then %s", first[i], now)
			}
		}
	}
	return d.checkPlacement()
}
