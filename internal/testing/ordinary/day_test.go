package ordinary

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed; 0 draws a new one")
	seedCount = flag.Uint64("seeds", 1, "the number of seeds")
)

const (
	eventCount = 4
	chainCount = 24
	hostsMax   = 7 + eventCount
)

// After each event of a day, all chains are where a user expects them, and the voters are as safe as before.
// At the end of the day, the cluster comes to rest.
func TestOrdinary(t *testing.T) {
	first := *firstSeed
	if first == 0 {
		first = 1 + rand.Uint64N(1e9)
	}
	fmt.Printf("seeds %d to %d\n", first, first+*seedCount-1)
	for seed := first; seed < first+*seedCount; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runDay(t, seed) })
		})
	}
}

// day is the run of one seed.
type day struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand
	story   []string // what was drawn and done, for the report of a failure
	cluster *testcluster.Cluster

	zones      []string  // the nodes get them in turn
	sizes      []float64 // the hosts get them in turn
	evictShare float64   // 0 = not set

	work     work
	hosts    machines // what holds the chains: the nodes, or the workers of a pool
	chains   []string // those that are counted
	copies   int      // of each chain
	unscored bool     // scores do not apply to the chains

	low     int          // the host with the score 0, or 0
	wasLow  map[int]bool // the hosts that have ever had that score
	drained int          // the host that is being drained, or 0
}

func runDay(t *testing.T, seed uint64) {
	d := &day{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), wasLow: map[int]bool{}}
	d.start()
	d.expect(d.checkPlacement)
	for step := range uint64(eventCount) {
		// Each event has its own source, so that the timing of one does not change the draws of the next.
		d.rng = rand.New(rand.NewPCG(seed, 1+step))
		before := d.survivableLosses()
		brief := d.event()
		d.cluster.Advance(5 * time.Second)
		d.expect(d.checkPlacement)
		d.expect(func() error { return d.checkVoters(before, brief) })
	}
	d.expect(d.checkRest)
}

// start draws the cluster and its work, and starts both.
func (d *day) start() {
	d.zones = strings.Fields(oneOf(d, "", "", "a b", "a b c"))
	d.sizes = oneOf(d, []float64{1}, []float64{1}, []float64{1, 2}, []float64{3, 1, 1})
	d.evictShare = oneOf(d, 0, 0, 0, 0.5)
	d.work = oneOf[work](d, &contents{}, &service{}, &service{}, &shards{}, &pool{}, &pool{onDemand: true})
	options := testcluster.Options{Nodes: oneOf(d, 1, 2, 2, 3, 3, 4, 4, 5, 6, 7), Zones: d.zones, Seed: int64(d.seed)}
	if len(d.sizes) > 1 {
		options.Config = func(i int, cfg *agent.Config) { cfg.LoadCapacity = d.size(i) }
	}
	d.hosts = nodes{d}
	d.work.prepare(d, &options)
	d.tell("%d nodes, zones %v, sizes %v, evict_share %v", options.Nodes, d.zones, d.sizes, d.evictShare)
	d.cluster = testcluster.Start(d.t, options)

	// Short waits let a day pass in minutes.
	settings := map[string]any{
		"cooldown": "2s", "owner_cooldown": "2s", "constraint_cooldown": "2s",
		"repair_delay": "5s", "repair_pause_max": "10s", "drop_grace": "1s", "backoff_min": "2s",
	}
	if d.evictShare != 0 {
		settings["evict_share"] = d.evictShare
	}
	d.must(d.cluster.Client().PatchConfig(d.t.Context(), settings))
	d.work.create()
	d.cluster.Advance(15 * time.Second)
}

func (d *day) size(host int) float64 { return d.sizes[(host-1)%len(d.sizes)] }

// patience returns how long a user would wait for the cluster.
func (d *day) patience() time.Duration {
	const usual = 2 * time.Minute // sixty cooldowns
	if d.evictShare != 0 && d.low != 0 {
		return usual + 5*2*time.Minute // the user has asked for rounds, and each takes two minutes
	}
	return usual
}

// expect waits until the check passes, and ends the test if that takes too long.
func (d *day) expect(check func() error) {
	d.t.Helper()
	deadline := time.Now().Add(d.patience())
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			d.fail(err)
		}
		d.cluster.Advance(250 * time.Millisecond)
	}
}

// must ends the test if a call of the API has failed.
func (d *day) must(_ any, err error) {
	d.t.Helper()
	if err != nil {
		d.fail(err)
	}
}

func (d *day) fail(err error) {
	d.t.Helper()
	d.t.Fatalf("make ordinary SEED=%d: %v\n%s", d.seed, err, strings.Join(d.story, "\n"))
}

func (d *day) tell(format string, args ...any) {
	d.story = append(d.story, fmt.Sprintf(format, args...))
}

// oneOf draws one of the choices. A choice that is listed twice is twice as likely.
func oneOf[T any](d *day, choices ...T) T { return choices[d.rng.IntN(len(choices))] }

// filter returns the numbers for which keep returns true.
func filter(numbers []int, keep func(int) bool) []int {
	var kept []int
	for _, i := range numbers {
		if keep(i) {
			kept = append(kept, i)
		}
	}
	return kept
}
