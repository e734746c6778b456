package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// pooledChain returns a chain of the pool rooms that a worker owns.
func pooledChain(id string, session int) api.Chain {
	return api.Chain{
		ID: id, Health: "healthy", Generation: 41, Spec: api.Spec{Pool: "rooms", Desired: ptr(0), Owned: ptr(true)},
		Owner: &api.Owner{
			Node: fmt.Sprintf("rooms:%d", session), Name: api.NullString(fmt.Sprintf("Pod-%d", session)), Address: "10.0.0.7:8080",
			Token: uint64(50 + session), Since: seconds(3600), State: "active",
		},
	}
}

// poolAnswers returns a cluster with a pool of each kind.
func poolAnswers() map[string]any {
	rooms := api.Pool{
		ID: "rooms", Slots: ptr(64), OnSilence: "stop", Workers: 3, Chains: 64, Vacant: 4,
		Brake: &api.Brake{ChainsMax: 30, Left: api.Duration(42 * time.Second)},
	}
	chat := api.Pool{ID: "chat", OnDemand: true, OnSilence: "continue", ChainsMax: ptr(2), Workers: 1, Chains: 2}
	jobs := api.Pool{ID: "jobs", OnSilence: "stop"}
	vacant, keyed := pooledChain("rooms-9", 0), pooledChain("chat-"+strings.Repeat("5e", 16), 8)
	vacant.Owner, vacant.Vacant = nil, &api.Vacancy{Since: seconds(3715), Why: "all workers of pool rooms are stopping"}
	keyed.Key, keyed.Spec.Pool, keyed.Owner.Node = "ann\n@example.org", "chat", "chat:8"
	sick := api.Pool{ID: "sick", Slots: ptr(12), OnSilence: "stop", Workers: 4, Chains: 12, Settings: &api.PoolSettings{
		WorkerChainsMax: ptr(6), Require: []string{"gpu"}, HandoverTimeout: ptr(api.Duration(2 * time.Minute)),
	}}
	blamed := pooledChain("rooms-3", 7)
	blamed.Quarantine = &api.Quarantine{Until: seconds(3700), Error: "the last 4 workers that crashed all owned it"}
	return map[string]any{
		"GET /v1/pools/sick": sick, "PUT /v1/pools/sick": sick, "GET /v1/chains/rooms-3": blamed,
		"GET /v1/pools/sick/workers": api.WorkerList{
			Holds: []api.Hold{{Name: "ann", Eligibility: "draining"}},
			Workers: []api.Worker{
				{Node: "sick:5", Weight: 2, Chains: 6, ChainsMax: ptr(6)},
				{Node: "sick:6", Name: "ann", Weight: 1, Chains: 5, Eligibility: "draining", DrainBlocked: "no room"},
				{Node: "sick:7", Weight: 1, Chains: 1, ProbationUntil: seconds(3785)},
				{Node: "sick:8", Weight: 1, Conditions: []api.Condition{{Kind: api.WorkerNotReady, Why: "warming up"}}},
			},
		},

		"GET /v1/status": api.ClusterStatus{
			Cluster: api.Cluster{ID: "c-1", Name: "holdfast"}, Node: "n1", Leader: &api.Leader{Node: "n1", HTTP: "10.0.0.1:7401"},
			ClusterTime: seconds(3725), Nodes: api.NodeCounts{Alive: 1}, Voters: []string{"n1"}, Findings: []api.Finding{},
			Chains: api.ChainCounts{Total: 67, Healthy: 67},
			Pools:  &api.PoolCounts{Total: 3, Workers: 4, Chains: 66, Vacant: 4, List: []api.Pool{chat, jobs, rooms}},
		},
		"GET /v1/config": api.Config{DeleteGrace: api.Duration(time.Hour)},
		"GET /v1/pools":  api.PoolList{Pools: []api.Pool{chat, jobs, rooms}},

		"GET /v1/pools/rooms": rooms, "PUT /v1/pools/rooms": rooms, "DELETE /v1/pools/rooms": api.Done{},
		"GET /v1/pools/chat": chat, "PUT /v1/pools/chat": chat, "GET /v1/pools/jobs": jobs, "PUT /v1/pools/jobs": jobs,
		"GET /v1/pools/jobs/workers": api.WorkerList{},
		"GET /v1/pools/rooms/workers": api.WorkerList{Workers: []api.Worker{
			{Node: "rooms:5", Since: seconds(100), Chains: 2, Stopping: true, RenewedAgo: ptr(api.Seconds(3 * time.Second))},
			{Node: "rooms:7", Name: "Pod-7", Address: "10.0.0.7:8080", Since: seconds(3600), Chains: 28, Load: ptr(12.5)},
			{Node: "rooms:8", Name: "Pod-8", Since: seconds(3700), Chains: 30, Load: ptr(1200.0), Labels: map[string]string{"v": "2"}},
		}},
		"GET /v1/pools/chat/workers": api.WorkerList{Workers: []api.Worker{{Node: "chat:8", Name: "ann", Chains: 2, Silent: true}}},
		"GET /v1/decisions":          api.DecisionList{},
		"GET /v1/pools/rooms/lookup": api.Lookup{Chain: "rooms-9"},
		"GET /v1/pools/chat/lookup":  api.Lookup{Chain: "chat-new"},
		"POST /v1/pools/chat/lookup": api.Lookup{Chain: keyed.ID, Owner: &api.LookupOwner{Node: "chat:8", Address: "10.0.0.7:8080", Token: 58}},

		"GET /v1/chains/chat-new": api.NewProblem(api.UnknownChain, "no such chain"),
		"GET /v1/chains/rooms-7":  pooledChain("rooms-7", 7), "PUT /v1/chains/rooms-7": pooledChain("rooms-7", 7),
		"POST /v1/chains/rooms-7/handover": pooledChain("rooms-7", 7), "DELETE /v1/chains/rooms-7": api.Done{},
		"GET /v1/chains/rooms-9": vacant, "GET /v1/chains/" + keyed.ID: keyed, "GET /v1/deleted": api.DeletedList{},
		"GET /v1/chains/rooms-9/explain": api.Explanation{Chain: "rooms-9", Pool: "rooms", Action: "none", Text: vacant.Vacant.Why, Vacant: vacant.Vacant},
		"GET /v1/chains":                 api.ChainList{Chains: []api.Chain{keyed, pooledChain("rooms-7", 7), vacant, {ID: "web", Health: "unavailable"}}},
	}
}

// The commands must create, show and delete pools, and show their chains without a word of copies.
// With on_silence continue, pool create says what that risks (W13).
func TestPools(t *testing.T) {
	var all strings.Builder
	for _, line := range []string{
		"pool create rooms --slots 64", "pool create chat --on-demand --on-silence continue --chains-max 2 --reason why", "pool create jobs",
		"pool create chat --on-demand --on-silence continue -o json",
		"pool list", "pool show rooms", "pool show rooms -o wide", "pool show chat", "pool show jobs", "pool show jobs -o json",
		"pool lookup rooms ann", "pool lookup chat ann", "pool lookup chat ann --create", "pool lookup chat ann -o json",
		"pool update chat --chains-max 2", "pool update rooms --chains-max none", "pool delete rooms --reason why",
		"status", "chain create rooms-7 --pool rooms", "chain list", "chain list --pool rooms", "chain list --pool chat", "chain list --vacant",
		"chain show rooms-7", "chain show rooms-9", "chain show chat-" + strings.Repeat("5e", 16), "chain explain rooms-9",
		"chain update rooms-7 --weight 2", "chain handover rooms-7 --to Pod-8", "chain delete rooms-7 --reason why",
		"pool show sick", "pool update sick --cooldown 5m --reset require", "chain show rooms-3",
		"__complete pool show r", "__complete chain list --pool c",
	} {
		c := newCluster(t, poolAnswers())
		chains := c.answers["GET /v1/chains"].(api.ChainList).Chains
		for flag, some := range map[string][]api.Chain{"--pool chat": chains[:1], "--pool rooms": chains[1:3], "--vacant": chains[2:3]} {
			if strings.HasSuffix(line, flag) {
				c.answers["GET /v1/chains"] = api.ChainList{Chains: some}
			}
		}
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/handover") { // the next look sees the new owner
				c.answers["GET /v1/chains/rooms-7"] = pooledChain("rooms-7", 8)
			}
			c.serve(w, r)
		})
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		if r.code != kit.ExitDone {
			t.Errorf("holdfast %s: exit %d, %s", line, r.code, r.err)
		}
		if !strings.HasSuffix(line, "json") {
			clitest.Fits(t, r.out+r.err)
		}
		all.WriteString("$ holdfast " + line + "\n")
		for _, asked := range c.asked {
			if !strings.HasPrefix(asked, "GET /v1/status") {
				all.WriteString("> " + asked + "\n")
			}
		}
		all.WriteString(took.ReplaceAllString(r.out+r.err, "which took TIME") + "\n")
	}
	golden.Compare(t, *update, "pools.txt", all.String())
}

// A wrong command line must name its mistake, and change nothing.
func TestPoolUsage(t *testing.T) {
	for line, want := range map[string]string{
		"pool create":                         "POOL is missing",
		"pool create a --slots 0":             "--slots: 0 is not within 1..250000",
		"pool create a --slots 2 --on-demand": "--slots and --on-demand exclude each other",
		"pool create a --on-silence go":       `--on-silence: "go" is neither stop nor continue`,
		"pool create a --chains-max 0":        `--chains-max: "0": give a whole number`,
		"pool update rooms":                   "no setting is given",
		"pool update rooms --reset slots":     `--reset: "slots" is none of chains-max, worker-chains-max`,
		"pool create a --placement best":      `"best" is neither even nor scorer`,
		"pool create a --workers-min 0":       "give a whole number above 0",
		"pool delete rooms":                   "--reason is missing",
		"pool lookup rooms":                   "KEY is missing",
		"pool workers rooms":                  `did you mean "show"?`,
		"workers":                             `did you mean "pool"?`,
		"chain create a --pool=":              "--pool is empty",
		"chain update rooms-7 --reset pool":   "the pool of a chain cannot change",
		"events --pool a --prefix b":          "exclude each other",
		"chain create --file - --pool Rooms":  "line 1: pool: there is no pool Rooms",
		"chain create --file - --pool rooms":  "line 3: desired: it is about copies",
	} {
		c := newCluster(t, poolAnswers())
		r := execute(t, c.environ(), "a\n"+`{"id":"b","spec":{"pool":"jobs"}}`+"\n"+`{"id":"c","spec":{"desired":2}}`, strings.Fields(line)...)
		if r.code != kit.ExitUsage || !strings.Contains(r.err, want) {
			t.Errorf("holdfast %s: exit %d, %q; want exit 2 and %q", line, r.code, r.err, want)
		}
		for _, asked := range c.asked {
			if !strings.HasPrefix(asked, "GET ") {
				t.Errorf("holdfast %s sends %s", line, asked)
			}
		}
	}
}

// A list must keep the letter case of a pool's name.
func TestPoolColumn(t *testing.T) {
	c := newCluster(t, map[string]any{
		"GET /v1/pools": api.PoolList{Pools: []api.Pool{{ID: "Jobs"}}}, "POST /v1/chains:batch": api.BatchResults{},
	})
	r := execute(t, c.environ(), "id,Pool\na,Jobs\nb,\n", "chain", "create", "--file", "-")
	if sent := c.asked[len(c.asked)-1]; r.code != kit.ExitDone || strings.Count(sent, `"pool"`) != 1 ||
		!strings.Contains(sent, `"pool":"Jobs"`) {
		t.Errorf("exit %d, %q; sent %s", r.code, r.err, sent)
	}
}

// Of many workers, pool show must sum up all pages, and list only the busiest unless it is asked for all.
func TestPoolShowManyWorkers(t *testing.T) {
	const workers = api.LimitMax + 200
	c := newCluster(t, poolAnswers())
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/workers") {
			c.serve(w, r)
			return
		}
		var page api.WorkerList
		first, _ := strconv.Atoi(r.URL.Query().Get("after"))
		for i := first; i < min(workers, first+api.LimitMax); i++ {
			page.Workers = append(page.Workers, api.Worker{Node: fmt.Sprintf("rooms:%d", i), Chains: 10 + i/(workers-1)})
		}
		if first == 0 {
			page.Next = api.NullString(strconv.Itoa(api.LimitMax))
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(page)
	})
	r := execute(t, c.environ(), "", "pool", "show", "rooms")
	_, rows, _ := strings.Cut(r.out, "STATE\n")
	if strings.Count(rows, "\n") != clustercmd.WorkersShown || !strings.HasPrefix(rows, "rooms:1199 ") ||
		!strings.Contains(r.out, "10 to 11, mean 10") ||
		!strings.Contains(r.err, "20 of 1200 workers") {
		t.Errorf("exit %d:\n%s%s", r.code, r.out, r.err)
	}
	var got clustercmd.PoolWithWorkers
	r = execute(t, c.environ(), "", "pool", "show", "rooms", "--all", "-o", "json")
	if err := json.Unmarshal([]byte(r.out), &got); err != nil || got.ID != "rooms" || len(got.WorkerList) != workers {
		t.Errorf("with --all: %d workers, %v, %s", len(got.WorkerList), err, r.err)
	}
}

// A misspelled pool must be an error that names the pools, also where it only filters a list.
func TestUnknownPool(t *testing.T) {
	for _, line := range []string{"pool show room", "pool delete room --reason why", "chain list --pool room --vacant"} {
		c := newCluster(t, poolAnswers())
		c.answers["GET /v1/pools/room"] = api.NewProblem(api.UnknownPool, "pool room does not exist")
		c.answers["GET /v1/chains"] = api.ChainList{}
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		if r.code != kit.ExitRefused || r.out != "" ||
			!strings.HasSuffix(r.err, "(unknown-pool); the cluster has chat, jobs, rooms\n") {
			t.Errorf("holdfast %s: exit %d, %q, %q", line, r.code, r.out, r.err)
		}
	}
}

// The commands must say what has happened to a worker, and what to type instead of its name.
func TestWordsAboutWorkers(t *testing.T) {
	const long = "rooms:17000000000000"
	decided := func(kind string, from, to api.NullString) api.DecisionList {
		return api.DecisionList{Decisions: []api.Decision{
			{Chain: "rooms-7", Kind: kind, From: from, To: to, Verdict: "accepted", Reason: strings.Repeat("why ", 10)},
		}}
	}
	hung := api.WorkerList{Workers: []api.Worker{{Node: "rooms:7", Conditions: []api.Condition{
		{Kind: api.WorkerUnreachable, Why: "chain rooms-7 hangs: process 812: it is stopped by a signal"},
	}}}}
	for _, test := range []struct {
		line, route string
		answer      any
		want        string
	}{
		{"chain list --owner ann", "GET /v1/chains", api.ChainList{}, "--owner chat:8"},
		{"decisions --node Pod-7", "GET /v1/nodes", api.NodeList{}, "--node rooms:7"},
		{"decisions --node bob", "GET /v1/nodes/bob", api.NewProblem(api.UnknownNode, "no"), "--node POOL:ID"},
		{"decisions", "GET /v1/decisions", decided("hand-over", long+"18", long+"33"), "0018 "},
		{"pool show rooms", "GET /v1/pools/rooms/workers", api.NewProblem(api.Forbidden, "no"), "3; this token may not list them"},
		{"pool show rooms", "GET /v1/pools/rooms/workers", hung, "1 with a hung process"},
		{"pool show rooms", "GET /v1/pools/rooms/workers", hung, "hung process: chain rooms-7, process 812"},
		{"chain create chat-new", "PUT /v1/chains/chat-new", api.NewProblem(api.Exists, "reserved"), "reserved (exists)\n"},
		{"chain handover rooms-7", "GET /v1/decisions", decided("expire", "rooms:7", ""), "did not give it up"},
	} {
		c := newCluster(t, poolAnswers())
		c.answers[test.route] = test.answer
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/handover") {
				c.answers["GET /v1/chains/rooms-7"] = pooledChain("rooms-7", 8)
			}
			c.serve(w, r)
		})
		if r := execute(t, c.environ(), "", strings.Fields(test.line)...); !strings.Contains(r.out+r.err, test.want) {
			t.Errorf("holdfast %s: %q, %q; want %q", test.line, r.out, r.err, test.want)
		}
	}
}
