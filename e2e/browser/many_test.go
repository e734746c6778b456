//go:build browser

package browser

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/ui"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

const (
	zones     = 4
	zoneNodes = 250
	intervals = 360
	step      = 20 * time.Second
	lostFrom  = intervals - 48 // when the rack stopped answering
)

// many is the state of 1,000 nodes with 100,000 chains: 25 machines of zone c have stopped
// answering 16 minutes ago, and zone b has been upgraded, ten machines at a time.
type many struct {
	overview api.Overview
	activity api.Activity
	log      api.DecisionList
}

func newMany() *many {
	random, now := rand.New(rand.NewPCG(1, 2)), time.Now().UTC()
	m := &many{}
	from := now.Add(-intervals * step).Truncate(step)
	m.activity = api.Activity{From: from, Step: api.Seconds(step), Intervals: intervals, Nodes: map[string][]int{}, States: []api.StateChange{}, Gaps: []api.Gap{}}
	m.log = api.DecisionList{Decisions: []api.Decision{}, Gaps: []api.Gap{}}
	m.overview = api.Overview{Nodes: []api.NodeBrief{}, Unavailable: []string{}, Status: api.ClusterStatus{
		Cluster: api.Cluster{Name: "many", Lineage: "1"}, Node: "a-000", Leader: &api.Leader{Node: "a-000"}, Term: 3, Revision: 1_000_000,
		ClusterTime: api.ClusterTime(8 * time.Hour), Nodes: api.NodeCounts{Alive: 975, Dead: 25}, Voters: []string{"a-000", "b-000", "c-000"},
		Chains: api.ChainCounts{Total: 100_000, Healthy: 98_280, Under: 1720}, MovesOpen: 64, Quorum: true,
	}}
	at := func(i int) api.Seconds { return api.Seconds(time.Duration(i) * step) }
	for z := range zones {
		for i := range zoneNodes {
			id, zone := fmt.Sprintf("%c-%03d", 'a'+z, i), string(rune('a'+z))
			lost := z == 2 && 150 <= i && i < 175
			n := api.NodeBrief{ID: id, Zone: zone, Voter: i == 0 && z < 3, State: api.NodeAlive, Eligibility: "eligible", Weight: 1, Copies: 295 + random.IntN(12), Blocker: "chain x would have only 1 of the 2 live copies that it needs"}
			if lost {
				n.State = "dead"
				m.activity.States = append(m.activity.States, api.StateChange{Node: id, State: "suspect", Was: api.NodeAlive, At: at(lostFrom)})
			}
			m.overview.Nodes = append(m.overview.Nodes, n)
			for k := range intervals {
				if random.Float64() < 0.012 || k > lostFrom+3 && !lost && random.Float64() < 0.2 {
					m.activity.Nodes[id] = append(m.activity.Nodes[id], k, 1+random.IntN(4), random.IntN(2))
				}
			}
		}
	}
	in := &findings.Input{Status: &m.overview.Status}
	for _, n := range m.overview.Nodes {
		in.Nodes = append(in.Nodes, findings.Node{ID: n.ID, Zone: n.Zone, State: n.State, Eligibility: n.Eligibility})
	}
	in.Status.Findings = findings.Of(in)
	m.overview.Summary = findings.Summarize(in, m.overview.Nodes, nil)
	for i := range zoneNodes { // the upgrade of zone b
		id, begin := fmt.Sprintf("b-%03d", i), 20+i/10*11
		m.activity.States = append(m.activity.States,
			api.StateChange{Node: id, State: "suspect", Was: api.NodeAlive, At: at(begin)},
			api.StateChange{Node: id, State: api.NodeAlive, Was: "suspect", At: at(begin + 5)})
	}
	slices.SortStableFunc(m.activity.States, func(a, b api.StateChange) int { return cmp.Compare(a.At, b.At) })
	return m
}

func (m *many) serve(t *testing.T) string {
	s := httptest.NewServer(m.handler())
	t.Cleanup(s.Close)
	return s.URL + "/ui/"
}

// handler serves the page and the part of the API that it reads.
func (m *many) handler() http.Handler {
	page, config := ui.New(), api.Config{ScoreFloor: 0.5, HysteresisGap: 0.2, RepairDelay: api.Duration(time.Minute), Cooldown: api.Duration(5 * time.Minute)}
	mux := http.NewServeMux()
	mux.HandleFunc("/ui/", func(w http.ResponseWriter, r *http.Request) {
		if name := strings.TrimPrefix(r.URL.Path, "/ui/"); name == "" {
			page.Index(w, r, "")
		} else {
			page.File(w, r, name)
		}
	})
	answer := func(path string, v func() any) {
		mux.HandleFunc("GET /v1/"+path, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(v())
		})
	}
	answer("overview", func() any {
		o := m.overview
		o.Time = time.Now().UTC()
		return o
	})
	answer("activity", func() any { return m.activity })
	answer("history", func() any {
		restarts := api.Happening{
			Time: m.activity.From, Until: &m.activity.From, Nodes: []string{}, Chains: []string{},
			Kind: api.HappeningRestarts, Title: "250 machines of zone b were restarted, 10 at a time",
		}
		episodes := []api.Episode{{Happening: restarts, Effects: []api.Happening{}}}
		return api.Story{Episodes: episodes, Revision: m.overview.Status.Revision}
	})
	answer("config", func() any { return config })
	answer("decisions", func() any { return m.log })
	answer("audit", func() any { return api.ActList{Acts: []api.ActRecord{}, Gaps: []api.Gap{}} })
	return mux
}

// The page shows 1,000 nodes with 100,000 chains, and every moment of their last two hours.
func TestThousandNodes(t *testing.T) {
	t.Parallel()
	tab := launch(t).open(newMany().serve(t))
	tab.sees("25 machines of zone c do not answer.")
	tab.sees("All data can be read")
	tab.sees("250 machines of zone b were restarted, 10 at a time")
	tab.fits("many")
	tab.clean("many")
	tab.wind(20)
	tab.sees("10 machines of zone b do not answer.")
	tab.fits("many-past")
	tab.do(`location.hash = '#/chain/x'`)
	tab.sees("“x” is not shown here.") // rather than: it does not exist
}

// wind shows so many moments, one after the other. The last is during the upgrade.
func (tab *tab) wind(pictures int) {
	tab.t.Helper()
	tab.until(`document.querySelector('.when') !== null`)
	tab.do(fmt.Sprintf(`(() => {
		const band = document.querySelector('.when'), box = band.getBoundingClientRect();
		const wind = (left) => {
			const part = (176.5 + 8 * (left %% 20)) / 360;
			band.dispatchEvent(new PointerEvent('pointerdown', { bubbles: true, buttons: 1, clientX: box.left + box.width * part }));
			requestAnimationFrame(() => requestAnimationFrame(() => {
				if (left) wind(left - 1);
				else document.body.dataset.wound = 'yes';
			}));
		};
		wind(%d);
	})()`, pictures-1))
	tab.until(`document.body.dataset.wound === 'yes'`)
}
