package lincheck

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// A Violation is a result that no correct cluster returns.
type Violation struct {
	Rule string
	Text string
}

// String returns the violation on one or more lines.
func (v Violation) String() string { return v.Rule + ": " + v.Text }

// Verdict is the outcome of [Check].
type Verdict struct {
	Violations []Violation
	Porcupine  porcupine.CheckResult
	Ordered    int           // operations that porcupine had to order
	Took       time.Duration // running time of porcupine
	info       porcupine.LinearizationInfo
}

// Draw writes porcupine's visualization of the history to an HTML file.
func (v *Verdict) Draw(path string) error {
	if err := porcupine.VisualizePath(model(), v.info, path); err != nil {
		return fmt.Errorf("drawing a history: %w", err)
	}
	return nil
}

// Options selects additional checks.
type Options struct {
	// Undisturbed means that no node was paused or isolated. Then reads with consistency
	// leader must show the client's own writes, and no node may believe that it is the
	// leader while another one is (docs/internals/rules.md#s21).
	Undisturbed bool
	// Timeout limits the running time of porcupine. Default: 1 min.
	Timeout time.Duration
}

// Check checks a history.
func Check(ops []Op, o Options) Verdict {
	c := &checker{ops: slices.Clone(ops)}
	slices.SortStableFunc(c.ops, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	c.realTime()
	c.values()
	c.revisions()
	c.monotonic()
	c.headers()
	c.blocking(o.Undisturbed)
	if o.Undisturbed {
		c.readYourWrite()
	}
	began := time.Now()
	v := Verdict{Ordered: len(prepare(c.ops))}
	v.Porcupine, v.info = order(c.ops, cmp.Or(o.Timeout, time.Minute))
	v.Took = time.Since(began)
	switch v.Porcupine {
	case porcupine.Ok:
	case porcupine.Illegal:
		c.found("linearizable", "no order of the writes and the linearizable reads explains their answers; the picture shows how far one gets")
	default:
		c.found("linearizable", "porcupine found no verdict within %v over %d operations", v.Took, v.Ordered)
	}
	v.Violations = c.list
	return v
}

// checker checks a history, sorted by call.
type checker struct {
	ops  []Op
	list []Violation
}

func (c *checker) found(rule, format string, args ...any) {
	c.list = append(c.list, Violation{rule, fmt.Sprintf(format, args...)})
}

// mark is the highest revision returned so far, and by which operation.
type mark struct {
	revision uint64
	op       *Op
}

// overtaken checks that revisions do not go back: no operation selected by checked may have
// a lower revision than an operation of the same group, selected by told, that returned
// before it was called.
func (c *checker) overtaken(rule string, told, checked func(*Op) (group string, ok bool)) {
	var ends []*Op
	for i := range c.ops {
		if o := &c.ops[i]; o.Return != Never {
			if _, ok := told(o); ok {
				ends = append(ends, o)
			}
		}
	}
	slices.SortFunc(ends, func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	newest := map[string]mark{}
	for i := range c.ops {
		o := &c.ops[i]
		for ; len(ends) > 0 && ends[0].Return < o.Call; ends = ends[1:] {
			e := ends[0]
			if group, _ := told(e); e.Answer.Revision > newest[group].revision {
				newest[group] = mark{e.Answer.Revision, e}
			}
		}
		group, ok := checked(o)
		if m := newest[group]; ok && o.Answer.Revision < m.revision {
			c.found(rule, "%v\n\tis older than what was answered before it was sent: %v", o, m.op)
		}
	}
}

// realTime checks acknowledged writes and linearizable reads: none may be older than
// another one that returned before it was sent.
func (c *checker) realTime() {
	current := func(o *Op) (string, bool) {
		return "", o.Result == OK && o.Answer.Revision != 0 && (o.writes() || o.Level == "linearizable")
	}
	c.overtaken("real-time", current, current)
}

// readYourWrite checks that a client's reads with consistency leader show its writes.
func (c *checker) readYourWrite() {
	of := func(o *Op) string { return strconv.Itoa(o.Client) }
	c.overtaken("read-your-write",
		func(o *Op) (string, bool) { return of(o), o.acked() },
		func(o *Op) (string, bool) { return of(o), o.Level == "leader" && o.Result == OK })
}

// monotonic checks that the stale reads from one process of a node do not go back.
func (c *checker) monotonic() {
	stale := func(o *Op) (string, bool) {
		return fmt.Sprint(o.Node, "/", o.Life), o.Life != 0 && o.Level == "stale" && o.Result == OK
	}
	c.overtaken("monotonic", stale, stale)
}

// values checks that every value read was written before, by a write that was not refused.
// A value must have one generation, and a generation one value.
func (c *checker) values() {
	writers := map[string]*Op{}
	for i := range c.ops {
		if o := &c.ops[i]; o.writes() && o.Value != "" {
			writers[o.Chain+" "+o.Value] = o
		}
	}
	byValue, byGen := map[string]*Op{}, map[uint64]*Op{}
	for i := range c.ops {
		o := &c.ops[i]
		if o.Result != OK {
			continue
		}
		for _, value := range []string{o.Answer.Value, o.Answer.Content} {
			w := writers[o.Chain+" "+value]
			switch {
			case value == "":
			case w == nil || w.Call > o.Return:
				c.found("invented", "%v\n\tshows a value that nobody has written there", o)
			case w.Result == Refused || w.Result == Failed:
				c.found("refused-then-seen", "%v\n\tshows a value whose write was refused: %v", o, w)
			}
		}
		if o.Answer.Value == "" || o.Answer.Generation == 0 {
			continue
		}
		if first := byValue[o.Chain+" "+o.Answer.Value]; first == nil {
			byValue[o.Chain+" "+o.Answer.Value] = o
		} else if first.Answer.Generation != o.Answer.Generation {
			c.found("applied-twice", "%v\n\tgives the value another generation than %v", o, first)
		}
		if first := byGen[o.Answer.Generation]; first == nil {
			byGen[o.Answer.Generation] = o
		} else if first.Chain != o.Chain || first.Answer.Value != o.Answer.Value {
			c.found("repeated", "%v\n\tgives the generation another value than %v", o, first)
		}
	}
}

// revisions checks that a read shows the effects of all acknowledged writes up to its
// revision.
func (c *checker) revisions() {
	chains := map[string]*timeline{}
	for i := range c.ops {
		o := &c.ops[i]
		t := chains[o.Chain]
		if t == nil {
			t = &timeline{stores: map[string]*Op{}}
			chains[o.Chain] = t
		}
		t.deleted = t.deleted || o.Kind == Delete
		switch {
		case o.Kind == PutContent:
			t.stores[o.Value] = o
		case o.Kind == Delete && o.Result == Unknown:
			t.unknownDeletes = append(t.unknownDeletes, o)
		case o.acked() && o.Answer.Revision != 0:
			t.acked = append(t.acked, o)
		}
	}
	for _, t := range chains {
		slices.SortFunc(t.acked, func(a, b *Op) int { return cmp.Compare(a.Answer.Revision, b.Answer.Revision) })
	}
	for i := range c.ops {
		if o := &c.ops[i]; !o.writes() && o.Result == OK {
			if before := cmp.Or(chains[o.Chain].contradicts(o), chains[o.Chain].otherContent(o)); before != nil {
				c.found("its-revision", "%v\n\tdoes not show what was acknowledged at a revision up to its own: %v", o, before)
			}
		}
	}
}

// timeline is what is known about the history of one chain.
type timeline struct {
	acked          []*Op          // acknowledged puts and deletes, by revision
	unknownDeletes []*Op          // deletes that may have taken effect at any time after their call
	stores         map[string]*Op // writes of contents, by value
	deleted        bool           // a delete was attempted
}

// otherContent returns the last content acknowledged up to the read's revision if the read
// shows no content, an older one, or one of a later revision.
func (t *timeline) otherContent(read *Op) *Op {
	a := read.Answer
	var last *Op
	for _, o := range t.stores {
		if o.acked() && o.Answer.Revision != 0 && o.Answer.Revision <= a.Revision && (last == nil || o.Answer.Revision > last.Answer.Revision) {
			last = o
		}
	}
	shown := t.stores[a.Content]
	vague := shown != nil && (!shown.acked() || shown.Answer.Revision == 0)
	if last == nil || shown == last || vague || t.deleted || !a.Exists {
		return nil
	}
	return last
}

// contradicts returns an acknowledged write whose effect, or a later one, the read should
// show but does not. The revision of a write's answer is at least that of its effect, so
// writes with a higher revision than the read's prove nothing.
func (t *timeline) contradicts(read *Op) *Op {
	a := read.Answer
	if read.Kind == ReadContent && a.Exists {
		return nil // the answer has no generation
	}
	if a.Exists && a.Generation > a.Revision {
		return read
	}
	n, exact := slices.BinarySearchFunc(t.acked, a.Revision, func(o *Op, r uint64) int { return cmp.Compare(o.Answer.Revision, r) })
	for exact && n < len(t.acked) && t.acked[n].Answer.Revision == a.Revision {
		n++
	}
	if n == 0 {
		return nil
	}
	last := t.acked[n-1]
	switch {
	case last.Kind == Delete && a.Exists && a.Generation <= last.Answer.Revision,
		last.Kind == Put && a.Exists && a.Generation < last.Answer.Generation:
		return last
	case last.Kind == Put && !a.Exists:
		for _, d := range t.unknownDeletes {
			if d.Call < read.Return {
				return nil
			}
		}
		return last
	}
	return nil
}

// headers checks that every read has the documented headers, and that the lineage does not
// change.
func (c *checker) headers() {
	lineage := ""
	for i := range c.ops {
		o := &c.ops[i]
		if o.writes() || o.Result != OK {
			continue
		}
		contact, err := time.ParseDuration(o.Answer.LastContact)
		switch known := o.Answer.KnownLeader; {
		case known != "true" && known != "false", err != nil, contact < 0, o.Answer.Lineage == "", o.Answer.Revision == 0:
			c.found("headers", "%v\n\thas Known-Leader %q, Last-Contact %q, Lineage %q", o, known, o.Answer.LastContact, o.Answer.Lineage)
		case lineage != "" && o.Answer.Lineage != lineage:
			c.found("headers", "%v\n\tis of lineage %s, the one before of %s", o, o.Answer.Lineage, lineage)
		}
		lineage = o.Answer.Lineage
	}
}

// blocking checks that a blocking read that returned in time is newer than requested. There
// are exceptions: a leader answers at once if the revision does not exist, as does a node
// that does not know yet that it is no longer the leader.
func (c *checker) blocking(undisturbed bool) {
	for i := range c.ops {
		o := &c.ops[i]
		a := o.Answer
		leads := !undisturbed || a.KnownLeader == "true" && a.LastContact == "0s"
		if o.Result == OK && o.After != 0 && o.Life != 0 && a.InTime && (a.Revision == o.After || a.Revision < o.After && !leads) {
			c.found("blocking", "%v\n\tis not newer than it was asked to be", o)
		}
	}
}

// Counts returns the number of operations by kind and by outcome, formatted as cells of a
// table.
func Counts(ops []Op) (kinds, outcomes string) {
	byKind, byResult := map[string]int{}, map[Outcome]int{}
	for i := range ops {
		kind := string(ops[i].Kind)
		if !ops[i].writes() {
			kind = ops[i].Level
		}
		byKind[kind]++
		byResult[ops[i].Result]++
	}
	var cells []string
	for _, k := range []string{string(Put), string(Delete), string(PutContent), "linearizable", "leader", "stale"} {
		cells = append(cells, strconv.Itoa(byKind[k]))
	}
	var ends []string
	for _, r := range []Outcome{OK, Refused, Failed, Unknown} {
		ends = append(ends, strconv.Itoa(byResult[r]))
	}
	return strings.Join(cells, "/"), strings.Join(ends, "/")
}
