package dispatch

import (
	"cmp"
	"crypto/sha256"
	"math"
	"net"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// parse checks the form of a request, and returns what the leader needs of it. No error quotes the
// process, which is a secret (docs/internals/rules.md#w8).
func parse(pool placement.PoolID, in *api.SyncRequest) (*sessions.Sync, error) {
	process, err := uuid.Parse(in.Process)
	switch {
	case in.Process == "":
		return nil, api.InvalidField("process", "process: it is required: give a random UUID, a new one for each session")
	case err != nil || process == uuid.Nil:
		return nil, api.InvalidField("process", "process: it is not a random UUID: give 32 hexadecimal digits, as 8-4-4-4-12")
	case in.WaitMS < 0:
		return nil, api.InvalidField("wait_ms", "wait_ms: %d is negative", in.WaitMS)
	}
	out := &sessions.Sync{Pool: pool, Process: sha256.Sum256(process[:])}
	if err := cmp.Or(parseHealth(out, in), parseLists(out, in)); err != nil {
		return nil, err
	}
	if in.Session == nil || *in.Session == 0 {
		out.Released = nil // a join owns nothing
		out.Worked = nil
		out.Lapsed = nil
		out.Loads = nil
		out.Join, err = parseJoin(in)
		return out, err
	}
	out.Session, out.Revision = placement.Incarnation(*in.Session), placement.Revision(in.Revision)
	out.Stopping = in.Stopping
	return out, nil
}

// parseHealth reads what a worker says of its size and its readiness.
func parseHealth(out *sessions.Sync, in *api.SyncRequest) error {
	if w := in.Weight; w != nil {
		millionths := *w * float64(placement.ScoreOne)
		if millionths < 1 || *w > placement.WeightMax {
			return api.InvalidField("weight", "weight: %v is not within 0.000001..%d", *w, placement.WeightMax)
		}
		out.Weight = new(int64(math.Round(millionths)))
	}
	if in.ChainsMax != nil && *in.ChainsMax < 0 {
		return api.InvalidField("chains_max", "chains_max: %d is negative; 0 means that of the pool", *in.ChainsMax)
	}
	out.ChainsMax = in.ChainsMax
	switch {
	case in.Ready != nil && !*in.Ready:
		out.NotReady = new(cmp.Or(placement.CleanWhy(in.NotReadyWhy), "it gives no reason"))
	case in.NotReadyWhy != "":
		return api.InvalidField("not_ready_why", "not_ready_why: it needs ready: false")
	case in.Ready != nil:
		out.NotReady = new("")
	}
	return nil
}

// needsHealth reports whether a request has anything that only [api.OfferHealth] allows.
func needsHealth(s *sessions.Sync) bool {
	return s.Weight != nil || s.ChainsMax != nil || s.NotReady != nil || len(s.Lapsed) > 0 || s.Failure != ""
}

func parseLists(out *sessions.Sync, in *api.SyncRequest) error {
	invalid := func(list string, i int, name, format string, args ...any) error {
		field := list + "[" + strconv.Itoa(i) + "]." + name
		return api.InvalidField(field, field+": "+format, args...)
	}
	for i, r := range in.Released {
		chain, err := placement.ParseChainID(r.Chain)
		if err != nil {
			return invalid("released", i, "chain", "%v", err)
		}
		if r.Token == 0 {
			return invalid("released", i, "token", "it is required: give the token with which the chain was listed")
		}
		switch r.Reason {
		case "":
		case api.ReleasedFailed:
			out.Failure = cmp.Or(placement.CleanWhy(r.Error), "it gives no reason")
		case api.ReleasedLease:
			out.Lapsed = append(out.Lapsed, fsm.Ownership{Chain: chain, Token: r.Token})
			continue
		default:
			return invalid("released", i, "reason", "%.40q is none of failed, lease", r.Reason)
		}
		out.Released = append(out.Released, fsm.WorkerRelease{Chain: chain, Token: r.Token, Idle: r.Idle})
		if r.Worked != nil {
			if out.Worked == nil {
				out.Worked = map[placement.Token]bool{}
			}
			out.Worked[r.Token] = *r.Worked
		}
	}
	for i, l := range in.Load {
		chain, err := placement.ParseChainID(l.Chain)
		if err != nil {
			return invalid("load", i, "chain", "%v", err)
		}
		value, ok := placement.LoadOf(l.Value)
		if !ok {
			return invalid("load", i, "value", "%v is not from 0 to 10^12", l.Value)
		}
		out.Loads = append(out.Loads, sessions.Load{Chain: chain, Value: value})
	}
	return nil
}

func parseJoin(in *api.SyncRequest) (*sessions.Join, error) {
	for _, f := range [][2]string{{"name", in.Name}, {"address", in.Address}, {"zone", in.Zone}} {
		if err := placement.CheckText(f[0], f[1]); err != nil {
			return nil, api.InvalidField(f[0], "%v", err)
		}
	}
	if in.Address != "" && !isHostPort(in.Address) {
		return nil, api.InvalidField("address", "address: %.80q is not host:port, such as 10.0.0.7:8080", in.Address)
	}
	if host, _, _ := net.SplitHostPort(in.Address); net.ParseIP(host).IsUnspecified() {
		return nil, api.InvalidField("address", "address: callers cannot dial %.80q: name this machine, as in 10.0.0.7:8080", in.Address)
	}
	labels, err := placement.LabelsOf(in.Labels)
	if err != nil {
		return nil, api.InvalidField("labels", "labels: %v", err)
	}
	return &sessions.Join{Name: in.Name, Address: in.Address, Zone: in.Zone, Labels: labels}, nil
}

// isHostPort reports whether callers can put an address into a URL and dial it.
func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.ContainsAny(host, " /?#@\\") {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}
