package dispatch

import (
	"crypto/sha256"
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
	released, loads, err := parseLists(in)
	if err != nil {
		return nil, err
	}
	if in.Session == nil || *in.Session == 0 {
		out.Join, err = parseJoin(in)
		return out, err
	}
	out.Session, out.Revision = placement.Incarnation(*in.Session), placement.Revision(in.Revision)
	out.Released, out.Loads, out.Stopping = released, loads, in.Stopping
	return out, nil
}

func parseLists(in *api.SyncRequest) ([]fsm.WorkerRelease, []sessions.Load, error) {
	invalid := func(list string, i int, name, format string, args ...any) error {
		field := list + "[" + strconv.Itoa(i) + "]." + name
		return api.InvalidField(field, field+": "+format, args...)
	}
	released, loads := make([]fsm.WorkerRelease, len(in.Released)), make([]sessions.Load, len(in.Load))
	for i, r := range in.Released {
		chain, err := placement.ParseChainID(r.Chain)
		if err != nil {
			return nil, nil, invalid("released", i, "chain", "%v", err)
		}
		if r.Token == 0 {
			return nil, nil, invalid("released", i, "token", "it is required: give the token with which the chain was listed")
		}
		released[i] = fsm.WorkerRelease{Chain: chain, Token: r.Token, Idle: r.Idle}
	}
	for i, l := range in.Load {
		chain, err := placement.ParseChainID(l.Chain)
		if err != nil {
			return nil, nil, invalid("load", i, "chain", "%v", err)
		}
		value, ok := placement.LoadOf(l.Value)
		if !ok {
			return nil, nil, invalid("load", i, "value", "%v is not from 0 to 10^12", l.Value)
		}
		loads[i] = sessions.Load{Chain: chain, Value: value}
	}
	return released, loads, nil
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
