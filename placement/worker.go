package placement

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ProcessHash is the SHA-256 of a worker's 16-byte process id. The id itself is the secret of the worker's
// session.
type ProcessHash [sha256.Size]byte

// Worker is the session of a process that owns chains of a pool. It is immutable.
type Worker struct {
	ID      Incarnation
	Pool    PoolID
	Process ProcessHash
	Name    string // only a label; several workers may have it
	Address string // host:port of its service; "" = it has none
	Zone    string
	Labels  Labels
	Since   Time

	Stopping bool     // the worker gets no new chains; its session ends once it has given all back
	Revision Revision // when the worker's list of assigned chains last changed; never 0

	// The following fields are set from feature level 12 on.
	Weight      int64       // the worker weight, in millionths; 0 = 1.0
	ChainsMax   int         // the most chains that it may own; 0 = the pool's limit; see [Pool.ChainsMaxOf]
	Eligibility Eligibility // cordoned or draining; "" = it is eligible
	Conditions  []Condition // sorted by kind

	Relief, Intake Relief // see the same fields of [Node]; since feature level 14
}

// Kinds of the conditions of workers (docs/internals/rules.md#w16).
const (
	WorkerNotReady    ConditionKind = "not-ready"   // the worker reports that it is not ready, and gets no chains
	WorkerFailing     ConditionKind = "failing"     // it keeps giving up chains that others can run
	WorkerUnreachable ConditionKind = "unreachable" // a caller cannot connect; the worker keeps its chains
)

// UnreachableFor is how long a worker stays [WorkerUnreachable] after a caller has reported it. A caller that
// still cannot connect repeats its report before then.
const UnreachableFor = time.Minute

// Condition returns the worker's condition of that kind, or nil.
func (w *Worker) Condition(kind ConditionKind) *Condition {
	if i := slices.IndexFunc(w.Conditions, func(c Condition) bool { return c.Kind == kind }); i >= 0 {
		return &w.Conditions[i]
	}
	return nil
}

// Size returns the weight of the worker as a number.
func (w *Worker) Size() float64 { return Score(cmp.Or(w.Weight, int64(ScoreOne))).Float() }

// Matches reports whether the worker satisfies an expression, as [Node.Matches] does. The key "node" is
// its name.
func (w *Worker) Matches(expr string) bool {
	n := Node{ID: NodeID(w.Name), Zone: w.Zone, Labels: w.Labels}
	return n.Matches(expr)
}

// Unmet returns the first of the expressions that the worker does not satisfy, or "".
func (w *Worker) Unmet(exprs []string) string {
	for _, expr := range exprs {
		if !w.Matches(expr) {
			return expr
		}
	}
	return ""
}

// Node returns the name by which [Owner] and [Lease] know the worker: POOL:ID. No node can have it.
func (w *Worker) Node() NodeID { return WorkerNode(w.Pool, w.ID) }

// WorkerNode returns the name POOL:ID, which stands for a worker's session wherever a node id is expected.
func WorkerNode(pool PoolID, session Incarnation) NodeID {
	return NodeID(string(pool) + ":" + strconv.FormatUint(uint64(session), 10))
}

// ParseWorkerNode reverses [WorkerNode]. ok is false for the id of a node.
func ParseWorkerNode(node NodeID) (pool PoolID, session Incarnation, ok bool) {
	name, number, ok := strings.Cut(string(node), ":")
	if !ok {
		return "", 0, false
	}
	id, err := strconv.ParseUint(number, 10, 64)
	return PoolID(name), Incarnation(id), err == nil
}

// Pool returns the pool of the worker that a decision names, or "" if it names none.
func (d *Decision) Pool() PoolID {
	pool, _, _ := ParseWorkerNode(cmp.Or(d.From, d.To))
	return pool
}

// Worker returns the session, or nil if it has ended.
func (v *View) Worker(session Incarnation) *Worker {
	if v.Workers == nil {
		return nil
	}
	w, _ := v.Workers.Get(session)
	return w
}

// WorkerAt returns the session with the name POOL:ID, or nil.
func (v *View) WorkerAt(node NodeID) *Worker {
	pool, session, ok := ParseWorkerNode(node)
	if w := v.Worker(session); ok && w != nil && w.Pool == pool {
		return w
	}
	return nil
}
