package server

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the routes about workers.
type (
	workersRead struct {
		poolRead
		PageParams
		Worker string `query:"worker" doc:"only this worker, POOL:SESSION, or those with this name"`
	}
	workerWrite struct {
		poolWrite
		Worker string `path:"worker"`
	}
)

const (
	workersPath     = "/v1/pools/{pool}/workers"
	unreachablePath = workersPath + "/{worker}/unreachable"
)

func (s *Server) addPoolWorkerRoutes() {
	handle(s, route{
		method: http.MethodGet, path: workersPath, id: "list-workers",
		summary: "List the workers of a pool, oldest first", kind: read,
	}, s.getWorkers)
	for _, act := range []struct {
		verb, summary string
		eligibility   placement.Eligibility
	}{
		{"cordon", "Give a worker no more chains", placement.Cordoned},
		{"drain", "Move all chains off a worker", placement.Draining},
		{"uncordon", "End the cordon or the drain of a worker", placement.Eligible},
	} {
		handle(s, route{
			method: http.MethodPost, path: workersPath + "/{worker}/" + act.verb, id: act.verb + "-worker",
			summary: act.summary, kind: write, body: api.WorkerAct{},
			doc: routeDoc{text: "A name stands for all workers that have it, also for those that join later."},
		}, s.setWorkerEligibility(act.eligibility))
	}
	handle(s, route{
		method: http.MethodPost, path: workersPath + "/{worker}/evict", id: "evict-worker",
		summary: "Revoke all chains of a worker, and end its session", kind: write, body: api.Act{},
		doc: routeDoc{text: "A process that still runs joins again. A name must be that of only one worker."},
	}, s.evictWorker)
	handle(s, route{
		method: http.MethodPut, path: unreachablePath, id: "report-unreachable",
		summary: "Report that a caller cannot connect to a worker", kind: write, body: api.Unreachable{},
		doc: routeDoc{needsBody: true, text: "The report becomes a finding, and moves no chain. " +
			"It lasts for half a minute at least; repeat it while the failure lasts."},
	}, s.reportUnreachable)
	handle(s, route{
		method: http.MethodDelete, path: unreachablePath, id: "withdraw-unreachable",
		summary: "Report that a caller can connect to a worker again", kind: write,
	}, s.withdrawUnreachable)
}

// workerChoice is one session, or else all workers with a name. The zero value is all workers.
type workerChoice struct {
	session placement.Incarnation
	name    string
}

// chooseWorkers reads POOL:SESSION or a name.
func chooseWorkers(pool placement.PoolID, text string) workerChoice {
	if of, session, ok := placement.ParseWorkerNode(placement.NodeID(text)); ok && of == pool && session != 0 {
		return workerChoice{session: session}
	}
	return workerChoice{name: text}
}

// ascend calls visit for each chosen worker of a pool from first on, until it returns false.
func (c workerChoice) ascend(v *fsm.View, pool placement.PoolID, first uint64, visit func(*placement.Worker) bool) {
	from := max(placement.Incarnation(first), c.session)
	v.MembersOf(pool).Workers.Ascend(from, func(session placement.Incarnation, _ struct{}) bool {
		if c.session != 0 && session != c.session {
			return false
		}
		w := v.Worker(session)
		return (c.name != "" && w.Name != c.name) || visit(w)
	})
}

// some returns the two oldest of the chosen workers, or fewer.
func (c workerChoice) some(v *fsm.View, pool placement.PoolID) (workers []*placement.Worker) {
	c.ascend(v, pool, 0, func(w *placement.Worker) bool {
		workers = append(workers, w)
		return len(workers) < 2
	})
	return workers
}

func (s *Server) getWorkers(ctx context.Context, in *workersRead) (*api.WorkerList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	after, err := number("after", in.After)
	if err != nil {
		return nil, err
	}
	v, p, err := s.poolOr404(ctx, in.Pool)
	if err != nil {
		return nil, err
	}
	out := &api.WorkerList{Workers: []api.Worker{}}
	if after == 0 {
		out.Holds = list(p.Holds.List(), func(h placement.Hold) api.Hold {
			return api.Hold{Name: h.Name, Eligibility: string(h.Eligibility)}
		})
		out.Quarantined = list(v.Blamed(p), func(c *placement.Chain) api.QuarantinedChain {
			return api.QuarantinedChain{Chain: string(c.ID), Why: c.Quarantine.Error}
		})
	}
	chooseWorkers(p.ID, in.Worker).ascend(v, p.ID, after, func(w *placement.Worker) bool {
		switch {
		case uint64(w.ID) == after:
		case len(out.Workers) == limit:
			out.Next = api.NullString(strconv.FormatUint(out.Workers[limit-1].Session, 10))
			return false
		default:
			shown := renderWorker(v, w, s.now(v))
			shown.RenewedAgo = s.renewedAgo(w.ID)
			shown.Silent = isSilent(v, shown.RenewedAgo)
			out.Workers = append(out.Workers, shown)
		}
		return true
	})
	return out, nil
}

func (s *Server) renewedAgo(session placement.Incarnation) *api.Seconds {
	if s.cfg.PoolLeader != nil {
		if ago, ok := s.cfg.PoolLeader.WorkerRenewed(session); ok {
			return new(api.Seconds(ago))
		}
	}
	return nil
}

func isSilent(v *fsm.View, renewedAgo *api.Seconds) bool {
	return renewedAgo != nil && time.Duration(*renewedAgo) > v.LeaseTTL()/2
}

// workersOf returns the state, the pool and the workers that a write names, once the cluster can do it.
func (s *Server) workersOf(in *workerWrite, what string) (*fsm.View, *placement.Pool, workerChoice, error) {
	id, err := parsePool(in.Pool)
	if err == nil {
		err = s.requireLevel(placement.PoolSettingsLevel, what)
	}
	if err != nil {
		return nil, nil, workerChoice{}, err
	}
	v := s.cfg.State.View()
	p := v.Pool(id)
	if p == nil {
		return nil, nil, workerChoice{}, noSuchPool(id)
	}
	return v, p, chooseWorkers(id, in.Worker), nil
}

func noSuchWorker(pool placement.PoolID, name string) error {
	return api.NewProblem(api.UnknownNode, "pool %s has no worker %.80q; to list them: holdfast pool show %[1]s",
		pool, name)
}

func (s *Server) setWorkerEligibility(e placement.Eligibility) func(context.Context, *workerWrite) (*api.Done, error) {
	return func(ctx context.Context, in *workerWrite) (*api.Done, error) {
		x := exchangeOf(ctx)
		var body api.WorkerAct
		reason, err := x.decodeWithReason(&body, &body.Reason, true)
		if err != nil {
			return nil, err
		}
		v, p, chosen, err := s.workersOf(in, "cordoning or draining a worker")
		if err != nil {
			return nil, err
		}
		if chosen.name != "" && !body.Absent && !knowsName(v, p, chosen.name) {
			return nil, noSuchWorker(p.ID, chosen.name)
		}
		op := &fsm.SetWorkerEligibility{Pool: p.ID, Session: chosen.session, Name: chosen.name, Eligibility: e}
		return s.commit(ctx, reason, op)
	}
}

// knowsName reports whether a worker of p has a name, or has had it lately.
func knowsName(v *fsm.View, p *placement.Pool, name string) bool {
	return p.Holds.Of(name) != "" || p.Crashes.Of(name, math.MaxUint64, v.Now) > 0 ||
		len(workerChoice{name: name}.some(v, p.ID)) > 0
}

func (s *Server) evictWorker(ctx context.Context, in *workerWrite) (*api.Done, error) {
	v, p, chosen, err := s.workersOf(in, "evicting a worker")
	if err != nil {
		return nil, err
	}
	if chosen.name != "" { // a session is left to the state machine, which knows a repeated request
		named := chosen.some(v, p.ID)
		if len(named) == 0 {
			return nil, noSuchWorker(p.ID, chosen.name)
		}
		if len(named) > 1 {
			return nil, api.InvalidField("worker",
				"worker: several have the name %.80q: give one by its session, such as %s or %s",
				chosen.name, named[0].Node(), named[1].Node())
		}
		chosen.session = named[0].ID
	}
	return s.act(&fsm.EvictWorker{Pool: p.ID, Session: chosen.session})(ctx, &in.WriteParams)
}

func (s *Server) reportUnreachable(ctx context.Context, in *workerWrite) (*api.Done, error) {
	var body api.Unreachable
	if err := exchangeOf(ctx).decode(&body, false); err != nil {
		return nil, err
	}
	if strings.TrimSpace(body.Error) == "" {
		return nil, api.InvalidField("error", "error: it is empty; say how the connection fails")
	}
	if p := checkText("error", body.Error, placement.WhyMax); p != nil {
		return nil, p
	}
	if caller := actor(ctx); caller != anonymous {
		body.Error += fmt.Sprintf(" (reported by %.30s)", caller)
	}
	return s.setUnreachable(ctx, in, placement.CleanWhy(body.Error))
}

func (s *Server) withdrawUnreachable(ctx context.Context, in *workerWrite) (*api.Done, error) {
	return s.setUnreachable(ctx, in, "")
}

// setUnreachable commits a caller's report, or with why "" its end, unless the state says that already.
func (s *Server) setUnreachable(ctx context.Context, in *workerWrite, why string) (*api.Done, error) {
	v, p, _, err := s.workersOf(in, "a report about a worker")
	if err != nil {
		return nil, err
	}
	w := v.WorkerAt(placement.NodeID(in.Worker))
	if w == nil || w.Pool != p.ID {
		return nil, api.NewProblem(api.UnknownNode, "%.80q is no session of pool %s", in.Worker, p.ID)
	}
	old := w.Condition(placement.WorkerUnreachable)
	fresh := old != nil && s.now(v).Sub(old.Since) <= placement.UnreachableFor/2
	silent := isSilent(v, s.renewedAgo(w.ID)) // it has probably died, and its lease ends soon
	if (why == "" && old == nil) || (why != "" && (fresh || silent)) {
		return &api.Done{Revision: uint64(v.Revision)}, nil
	}
	// It has no idempotency key, which the state would have to remember.
	op := &fsm.SetWorkerCondition{Session: w.ID, Kind: placement.WorkerUnreachable, Why: why}
	r, err := s.submit(ctx, "", fsm.Request{}, op)
	if err != nil {
		return nil, err
	}
	return &api.Done{Revision: uint64(r.Revision)}, refused(r)
}

// renderWorker leaves out the hash of the process (docs/internals/rules.md#w8).
func renderWorker(v *fsm.View, w *placement.Worker, now placement.Time) api.Worker {
	p := v.Pool(w.Pool)
	owned := v.OwnedOn(w.Node())
	out := api.Worker{
		Session: uint64(w.ID), Node: string(w.Node()), Name: api.NullString(w.Name), Address: api.NullString(w.Address),
		Zone: api.NullString(w.Zone), Labels: w.Labels.Map(), Since: api.ClusterTime(w.Since), Stopping: w.Stopping,
		Chains: owned.Len(), Weight: w.Size(), Eligibility: string(placement.Eligible),
		Conditions: list(w.Conditions, renderCondition),
	}
	if most := p.ChainsMaxOf(w); most > 0 {
		out.ChainsMax = &most
	}
	if w.Eligibility != "" {
		out.Eligibility = string(w.Eligibility)
	}
	if until := p.Probation(w); until > now {
		out.ProbationUntil = api.ClusterTime(until)
	}
	out.DrainBlocked = whyDrainBlocked(v, w)
	sum, measured := 0.0, false
	owned.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if l, ok := v.Measured(id); ok {
			sum, measured = sum+float64(l.Value), true
		}
		return true
	})
	if measured {
		out.Load = new(sum / 1000)
	}
	return out
}

// drainChainsAsked is at how many chains of a draining worker an explanation looks. Those that can
// leave do so, and make way for the others.
const drainChainsAsked = 4

// whyDrainBlocked returns why one of the chains of a draining worker cannot leave, or "".
func whyDrainBlocked(v *fsm.View, w *placement.Worker) (why string) {
	if w.Eligibility != placement.Draining || w.Stopping {
		return ""
	}
	if v.Freeze != nil && v.ChainsOf(w) > 0 {
		return "the cluster is frozen"
	}
	asked := 0
	v.OwnedOn(w.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		c := v.Chain(id)
		if c == nil || v.Owner(id).Yielding != "" {
			return true
		}
		if v.MembersOf(w.Pool).Workers.Len() == 1 {
			why = fmt.Sprintf("pool %s has no other worker", w.Pool)
		} else if cause := v.WhyNoWorker(c); cause != "" {
			why = fmt.Sprintf("chain %s cannot leave: %s", id, cause)
		}
		asked++
		return why == "" && asked < drainChainsAsked
	})
	return why
}
