package invariant

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// entry returns a log entry that only advances cluster time, to now seconds.
func entry(t *testing.T, now placement.Time) []byte {
	t.Helper()
	data, err := fsm.EncodeBatch(fsm.Batch{Level: 1, Now: now * placement.Time(time.Second), Wall: time.Unix(1, 0)})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// If nodes apply different histories, the audit reports the invariant that is broken.
// Replays and gaps are allowed. Only the first violation is reported.
func TestAudit(t *testing.T) {
	type step struct {
		node        string
		index, term uint64
		now         placement.Time
	}
	history := []step{{"a", 1, 1, 1}, {"b", 1, 1, 1}, {"a", 2, 1, 2}, {"a", 5, 2, 5}}
	cases := []struct {
		name string
		then []step
		want string // "" = no violation
	}{
		{"follows", []step{{"b", 2, 1, 2}, {"b", 5, 2, 5}, {"b", 6, 2, 6}}, ""},
		{"snapshot skips", []step{{"b", 5, 2, 5}, {"b", 7, 2, 7}, {"a", 7, 2, 7}}, ""},
		{"replays", []step{{"a", 1, 1, 1}, {"a", 2, 1, 2}}, ""},
		{"another entry", []step{{"b", 2, 1, 3}}, "same-state"},
		{"other term", []step{{"b", 2, 2, 2}}, "one-leader"},
		{"never committed", []step{{"b", 3, 1, 3}}, "same-state"},
		{"term decreases", []step{{"b", 6, 1, 6}}, "one-leader"},
		{"two violations", []step{{"b", 2, 2, 2}, {"b", 2, 1, 3}}, "one-leader"},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			var got []string
			a := NewAudit(func(err error) { got = append(got, err.Error()) })
			for _, s := range append(history[:len(history):len(history)], tc.then...) {
				a.Observer(s.node, fsm.New().View, nil)(s.index, s.term, entry(t, s.now))
			}
			if tc.want == "" && len(got) != 0 || tc.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], tc.want)) {
				t.Errorf("got %q, want one violation of %q", got, tc.want)
			}
		})
	}
}

// An entry that cannot be decoded is a violation.
func TestAuditRejectsInvalidEntry(t *testing.T) {
	var got error
	a := NewAudit(func(err error) { got = err })
	a.Observer("a", fsm.New().View, nil)(1, 1, []byte("no entry"))
	if got == nil {
		t.Error("the audit accepted an invalid entry")
	}
}

// Nodes whose states differ after the same entry are reported. Nodes at different entries
// are not compared.
func TestAuditComparesStates(t *testing.T) {
	machine := func(entries ...placement.Time) *fsm.Machine {
		m := fsm.New()
		for i, now := range entries {
			if _, err := m.Apply(uint64(i+1), 1, entry(t, now)); err != nil {
				t.Fatal(err)
			}
		}
		return m
	}
	var got error
	a := NewAudit(func(err error) { got = err })
	for i, m := range []*fsm.Machine{machine(1), machine(1), machine(1, 5), machine(1, 5)} {
		if a.Report(a.state("good", m.View())); got != nil {
			t.Fatalf("state %d: %v", i, got)
		}
	}
	a.Report(a.state("bad", machine(2, 6).View()))
	if got == nil || !strings.HasPrefix(got.Error(), "same-state") {
		t.Errorf("a different state at the same index: got %v, want same-state", got)
	}
}

// process is a state machine whose entries an audit sees.
type process struct {
	*fsm.Machine
	t       *testing.T
	observe OnApply
}

func newProcess(t *testing.T, a *Audit, name string) *process {
	m := fsm.New()
	return &process{m, t, a.Observer(name, m.View, nil)}
}

// apply applies an entry with these operations, at now seconds.
func (p *process) apply(index uint64, now placement.Time, ops ...fsm.Op) {
	p.t.Helper()
	batch := fsm.Batch{Level: 1, Now: now * placement.Time(time.Second), Wall: time.Unix(1, 0), Ops: ops}
	data, err := fsm.EncodeBatch(batch)
	if err != nil {
		p.t.Fatal(err)
	}
	p.observe(index, 1, data)
	if _, err := p.Apply(index, 1, data); err != nil {
		p.t.Fatal(err)
	}
}

func (p *process) found(cluster string) {
	p.apply(1, 1, fsm.Op{Actor: "test", Body: &fsm.Genesis{ClusterID: cluster, Name: "test", Lineage: cluster + "-1"}})
}

// replace replaces the state as a restore does or, with another cluster id, a recovery.
func (p *process) replace(cluster, lineage string) {
	p.t.Helper()
	var saved, renewed bytes.Buffer
	present := *p.View()
	_, err := present.WriteTo(&saved)
	present.ClusterID = cluster
	err = errors.Join(err, fsm.Rewrite(&saved, &present, lineage, &renewed))
	if err := errors.Join(err, p.Restore(&renewed)); err != nil {
		p.t.Fatal(err)
	}
}

// The audit must go on after a restore or a recovery, and tell the logs of clusters apart. Allowing one
// invariant must not hide the violation of another. In each case, a and b have applied the founding of c.
func TestAuditFollowsLineages(t *testing.T) {
	cases := map[string]struct {
		allow, want string
		then        func(a, b, fresh *process)
	}{
		"the old cluster goes on after a recovery": {then: func(a, b, _ *process) {
			b.apply(2, 2)
			a.replace("recovered", "new")
			a.apply(2, 3)
			b.apply(3, 4)
			a.apply(3, 5)
		}},
		"a node misses a restore": {want: "same-state", then: func(a, b, _ *process) {
			a.replace("c", "new")
			a.apply(2, 2)
			b.apply(2, 3)
		}},
		"states differ after a recovery": {want: "same-state", then: func(a, b, _ *process) {
			if _, err := b.Apply(2, 1, entry(b.t, 9)); err != nil { // behind the audit's back
				b.t.Fatal(err)
			}
			for _, p := range []*process{a, b} {
				p.replace("recovered", "new")
				p.apply(3, 3)
			}
		}},
		"a second founding": {want: "one-cluster", then: func(_, _, fresh *process) { fresh.found("d") }},
		"an allowed founding": {allow: "one-cluster", want: "same-state", then: func(a, b, fresh *process) {
			fresh.found("d")
			a.apply(2, 2)
			b.apply(2, 3)
		}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := ""
			audit := NewAudit(func(err error) { got, _, _ = strings.Cut(err.Error(), ":") })
			audit.Allow(tc.allow)
			a, b := newProcess(t, audit, "a"), newProcess(t, audit, "b")
			a.found("c")
			b.found("c")
			tc.then(a, b, newProcess(t, audit, "fresh"))
			audit.CheckStates()
			if got != tc.want {
				t.Errorf("got a violation of %q, want %q", got, tc.want)
			}
		})
	}
}
