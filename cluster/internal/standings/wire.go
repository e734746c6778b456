package standings

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Method is the name of the RPC that carries a [Request].
const Method = "standings"

// Request carries the replica status reports that have changed on a node. A request without reports
// confirms the earlier ones.
type Request struct {
	Node        placement.NodeID      `json:"node"`
	Incarnation placement.Incarnation `json:"incarnation"`
	Number      uint64                `json:"number"` // grows with each request of the process
	// After is the number of the last request that was answered. 0 = forget all earlier reports.
	After  uint64   `json:"after,omitempty"`
	Copies []record `json:"copies,omitempty"`
}

// Answer is the leader's answer to a [Request].
type Answer struct {
	Missed bool `json:"missed,omitempty"` // the leader lacks request number After, and has ignored this one
}

// record is a [placement.Standing] on the wire.
type record struct {
	Chain      placement.ChainID  `json:"chain"`
	ID         string             `json:"id,omitempty"` // "" = the copy is gone
	Address    string             `json:"address,omitempty"`
	Position   *[2]uint64         `json:"position,omitempty"` // token, offset
	Sealed     placement.Token    `json:"sealed,omitempty"`
	Error      string             `json:"error,omitempty"`
	Leads      placement.Token    `json:"leads,omitempty"`
	Serving    bool               `json:"serving,omitempty"`
	Lags       []lagRecord        `json:"lags,omitempty"`
	Detached   []placement.NodeID `json:"detached,omitempty"`
	DetachedAt placement.Revision `json:"detached_at,omitempty"`
	Checked    placement.Token    `json:"checked,omitempty"`
	SetsAside  bool               `json:"sets_aside,omitempty"`
	Unproven   *[2]uint64         `json:"unproven,omitempty"`
	Vitals     vitalsRecord       `json:"vitals,omitzero"`
	Renewing   bool               `json:"renewing,omitempty"`
	Unwritten  bool               `json:"unwritten,omitempty"`
}

type lagRecord struct {
	Node   placement.NodeID `json:"node"`
	Offset uint64           `json:"offset,omitempty"`
	Time   time.Duration    `json:"time,omitempty"`
}

// Limits of a request. Encoded, it stays below rpc.CallBytesMax.
const (
	requestBytesMax = 256 << 10
	errorMax        = 256 // bytes
	listedNodesMax  = 64  // per list in a report; no chain has more members
)

// recordOf converts a status report, which may be nil, to its wire form, truncated to the limits. An
// address that the log would refuse becomes an error, so that the operator sees it.
func recordOf(chain placement.ChainID, s *placement.Standing) record {
	if s == nil {
		return record{Chain: chain}
	}
	r := record{
		Chain: chain, ID: s.ID, Address: s.Address, Sealed: s.Sealed, Error: s.Error, Leads: s.Leads, Serving: s.Serving,
		Detached: s.Detached[:min(len(s.Detached), listedNodesMax)], DetachedAt: s.DetachedAt,
		Checked: s.Checked, SetsAside: s.SetsAside, Renewing: s.Renewing, Unwritten: s.Unwritten,
	}
	if err := placement.CheckText("address", s.Address); err != nil {
		r.Address, r.Error = "", err.Error()
	}
	if len(r.Error) > errorMax {
		r.Error = strings.ToValidUTF8(r.Error[:errorMax], "") + " …"
	}
	if p := s.Position; p != nil {
		r.Position = &[2]uint64{p.Token, p.Offset}
	}
	if p := s.Unproven; p != nil {
		r.Unproven = &[2]uint64{p.Token, p.Offset}
	}
	r.Vitals = vitalsRecord(s.Vitals)
	r.Vitals.Warning = placement.CleanWhy(s.Vitals.Warning)
	for _, l := range s.Lags[:min(len(s.Lags), listedNodesMax)] {
		r.Lags = append(r.Lags, lagRecord(l))
	}
	return r
}

func (r *record) toReport() *placement.Standing {
	s := &placement.Standing{
		ID: r.ID, Address: r.Address, Sealed: r.Sealed, Error: r.Error, Leads: r.Leads, Serving: r.Serving,
		Detached: r.Detached, DetachedAt: r.DetachedAt, Checked: r.Checked, SetsAside: r.SetsAside,
		Renewing: r.Renewing, Unwritten: r.Unwritten,
	}
	if p := r.Position; p != nil {
		s.Position = &placement.Position{Token: p[0], Offset: p[1]}
	}
	if p := r.Unproven; p != nil {
		s.Unproven = &placement.Position{Token: p[0], Offset: p[1]}
	}
	s.Vitals = placement.Vitals(r.Vitals)
	for _, l := range r.Lags {
		s.Lags = append(s.Lags, placement.Lag(l))
	}
	return s
}

// encodedBytesMax returns an upper bound of the record's size in JSON. Escaping can turn one byte of free
// text into six.
func (r *record) encodedBytesMax() int {
	size := 353 + len(r.Chain) + len(r.ID) + 6*(len(r.Address)+len(r.Error))
	size += vitalsBytesMax + 6*len(r.Vitals.Warning)
	for _, l := range r.Lags {
		size += 72 + len(l.Node)
	}
	for _, node := range r.Detached {
		size += 3 + len(node)
	}
	return size
}

// isUrgentChange reports whether two status reports, either of which may be nil, differ in a way that the
// leader may act on. Other changes, such as a growing offset, are only progress, and can wait.
func isUrgentChange(a, b *placement.Standing) bool {
	if a == nil || b == nil {
		return a != b
	}
	p, q := a.Position, b.Position
	if (p == nil) != (q == nil) || p != nil && (p.Token != q.Token || b.Sealed != 0 && p.Offset != q.Offset) {
		return true
	}
	return a.ID != b.ID || a.Address != b.Address || a.Sealed != b.Sealed || (a.Error == "") != (b.Error == "") ||
		a.Checked != b.Checked || a.SetsAside != b.SetsAside || a.Renewing != b.Renewing || isUrgentVitalsChange(a, b) ||
		a.Leads != b.Leads || a.Serving != b.Serving || a.DetachedAt != b.DetachedAt || !slices.Equal(a.Detached, b.Detached) ||
		!slices.EqualFunc(a.Lags, b.Lags, func(x, y placement.Lag) bool { return x.Node == y.Node })
}

// isUnchanged reports whether nothing at all has changed from a to b.
func isUnchanged(a, b *placement.Standing) bool {
	return !isUrgentChange(a, b) && (a == nil || a.Error == b.Error && slices.Equal(a.Lags, b.Lags) && sameVitals(a, b) &&
		(a.Position == nil || *a.Position == *b.Position))
}
