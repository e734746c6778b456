package scoring

import (
	"cmp"
	"slices"
	"sort"

	"github.com/holdfast-cluster/holdfast/placement"
)

// allChains is the chain of the rows that apply to every chain.
const allChains = "*"

// Missing is what a node counts for a copy that it does not have, if no source has a row for it. It must not
// attract copies, because its exporter may be dead.
const Missing = placement.ScoreOne / 2

// Pushed has the pushed tables that count in one view. The zero value has none.
type Pushed struct {
	tables   []table
	general  Opinions // the rows that apply to every chain
	specific bool     // some rows name a chain or a label

	// Expires is when the first table or lost row expires, or Never.
	Expires placement.Time
}

// table has the rows of a source, or its lost rows. Those follow the others.
type table struct {
	source string
	rows   []placement.ScoreRow
	lost   bool
}

// PushedIn returns the tables that have not expired at now, and that name a node of v or its zone. So
// a table about workers says nothing about nodes, and the other way round.
func PushedIn(v *placement.View, now placement.Time) Pushed {
	var p Pushed
	if len(v.Scores) == 0 {
		return p
	}
	present := presentIn(v)
	for _, t := range v.Scores {
		expired := t.Expires != placement.Never && now >= t.Expires
		if !expired && slices.ContainsFunc(t.Rows, present) {
			p.add(table{source: t.Source, rows: t.Rows})
			p.expireAt(t.Expires)
		}
		lost := table{source: t.Source, lost: true}
		for _, r := range t.Lost {
			if now < r.Until && present(r.ScoreRow) {
				lost.rows = append(lost.rows, r.ScoreRow)
				p.expireAt(r.Until)
			}
		}
		if len(lost.rows) > 0 {
			p.add(lost)
		}
	}
	return p
}

func (p *Pushed) add(t table) {
	p.tables = append(p.tables, t)
	general := rowsFor(t.rows, allChains)
	if len(general) > 0 {
		p.general = append(p.general, sourceRows{source: t.source, lost: t.lost, general: general})
	}
	p.specific = p.specific || len(general) < len(t.rows)
}

func (p *Pushed) expireAt(t placement.Time) {
	if p.Expires == placement.Never || (t != placement.Never && t < p.Expires) {
		p.Expires = t
	}
}

// presentIn returns a function that reports whether a row is about a node of v.
func presentIn(v *placement.View) func(placement.ScoreRow) bool {
	names, zones := map[placement.NodeID]bool{}, map[string]bool{}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		names[id] = true
		names[placement.NodeID(n.Name())] = true
		zones[n.Zone] = true
		return true
	})
	return func(r placement.ScoreRow) bool {
		if r.Node != "" {
			return names[r.Node]
		}
		return zones[r.Zone]
	}
}

// names reports whether a row names c, or one of its labels.
func (p *Pushed) names(c *placement.Chain) bool {
	return p.specific && slices.ContainsFunc(p.tables, func(t table) bool {
		return len(rowsFor(t.rows, string(c.ID))) > 0 || len(labelRows(t.rows, c)) > 0
	})
}

// Specific reports whether the scores may depend on the chain.
func (p *Pushed) Specific() bool { return p.specific }

// For returns the rows that apply to c.
func (p *Pushed) For(c *placement.Chain) Opinions {
	if !p.names(c) {
		return p.general
	}
	var all Opinions
	for _, t := range p.tables {
		s := sourceRows{
			source:  t.source,
			lost:    t.lost,
			own:     rowsFor(t.rows, string(c.ID)),
			labels:  labelRows(t.rows, c),
			general: rowsFor(t.rows, allChains),
		}
		if len(s.own)+len(s.labels)+len(s.general) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// Range has bounds of the pushed scores of a node over all chains.
type Range struct {
	Held placement.Score // the lowest for a copy that it has
	New  placement.Score // the highest for a copy that it would get

	Omitted bool // the rows for all chains leave it out, see [Opinions.Omit]
}

// Ranges returns a function that gives the range of a node. It takes time in proportion to the rows.
func (p *Pushed) Ranges() func(*placement.Node) Range {
	type place struct {
		node placement.NodeID
		zone string
	}
	specific := map[place]*Range{}
	for _, t := range p.tables {
		for i := 0; i < len(t.rows) && p.specific; i++ {
			row := &t.rows[i]
			if r := specific[place{row.Node, row.Zone}]; r != nil {
				r.widen(Range{Held: row.Score, New: row.Score})
			} else {
				specific[place{row.Node, row.Zone}] = &Range{Held: row.Score, New: row.Score}
			}
		}
	}
	return func(n *placement.Node) Range {
		r := Range{Held: p.general.Of(n, true).Score, New: p.general.Of(n, false).Score, Omitted: p.general.Omit(n)}
		if p.specific {
			for _, key := range [...]place{{node: n.ID}, {node: placement.NodeID(n.Name())}, {zone: n.Zone}} {
				if other := specific[key]; other != nil {
					r.widen(*other)
				}
			}
		}
		return r
	}
}

func (r *Range) widen(other Range) {
	r.Held = min(r.Held, other.Held)
	r.New = max(r.New, other.New)
}

// OwnerScore returns [placement.View.OwnerScore] for these tables, or nil if there are none. The function
// must be used by one goroutine.
func (p *Pushed) OwnerScore(v *placement.View) func(*placement.Chain, *placement.Node) (placement.Score, bool) {
	if len(p.tables) == 0 {
		return nil
	}
	var last *placement.Chain
	var rows Opinions
	return func(c *placement.Chain, n *placement.Node) (placement.Score, bool) {
		if c != last { // the holders of a chain are compared one after the other
			last = c
			rows = p.For(c)
		}
		x := rows.Of(n, false)
		if x.Missing && v.Owns(c.ID, n.ID) {
			x = rows.Of(n, true)
		}
		return x.Score, true
	}
}

// Opinions has the rows that apply to one chain, for each source that has any.
type Opinions []sourceRows

// sourceRows has the rows of one source for a chain, the most specific first.
type sourceRows struct {
	source  string
	lost    bool // the source had these rows, and no longer has
	own     []placement.ScoreRow
	labels  [][]placement.ScoreRow
	general []placement.ScoreRow
}

// Opinion is the pushed score of a node for a chain.
type Opinion struct {
	Score   placement.Score
	Source  string // "" = no source has an opinion, and the score is 1
	Missing bool   // the source has no row for the node
	Lost    bool   // it had one with this score
}

// PushedBy goes before the name of a source in the reason of a decision.
const PushedBy = "pushed by source "

// String says where the score comes from.
func (x Opinion) String() string {
	if x.Lost {
		return "source " + x.Source + " had this score for the node, and now has no row"
	}
	if x.Missing {
		return "source " + x.Source + " has no row for the node"
	}
	return PushedBy + x.Source
}

// Of returns the lowest score that any source gives n. A source without a row for n does not overrule one that has.
// held says that n has the copy, or the ownership, that is in question. It keeps that if it has no row.
func (o Opinions) Of(n *placement.Node, held bool) Opinion {
	lowest := Opinion{Score: placement.ScoreOne}
	silent, answered := "", "" // the first source without a row, and the last with one
	for i := range o {
		s := &o[i]
		if s.lost && (held || s.source == answered) {
			continue
		}
		score := s.score(n)
		if score == placement.NoScore {
			if !s.lost {
				silent = cmp.Or(silent, s.source)
			}
			continue
		}
		answered = s.source
		if lowest.Source == "" || score < lowest.Score {
			lowest = Opinion{Score: score, Source: s.source, Missing: s.lost, Lost: s.lost}
		}
	}
	if answered == "" && silent != "" && !held {
		return Opinion{Score: Missing, Source: silent, Missing: true}
	}
	return lowest
}

// Omit reports whether the sources rate other nodes, but have neither a row nor a lost row for n.
func (o Opinions) Omit(n *placement.Node) bool {
	x := o.Of(n, false)
	return x.Missing && !x.Lost
}

// score returns the score of the most specific row for n, or NoScore. An id beats a label, which beats "*". Then a
// node beats a zone. Of several labels, the lowest score counts.
func (s *sourceRows) score(n *placement.Node) placement.Score {
	for _, level := range [...][][]placement.ScoreRow{{s.own}, s.labels, {s.general}} {
		if len(level) == 0 || len(level[0]) == 0 {
			continue
		}
		score := lowestOf(level, n.ID, "")
		if score == placement.NoScore {
			score = lowestOf(level, placement.NodeID(n.Name()), "")
		}
		if score == placement.NoScore {
			score = lowestOf(level, "", n.Zone)
		}
		if score != placement.NoScore {
			return score
		}
	}
	return placement.NoScore
}

// lowestOf returns the lowest score that any list has for a node or a zone, or NoScore.
func lowestOf(lists [][]placement.ScoreRow, node placement.NodeID, zone string) placement.Score {
	lowest := placement.NoScore
	for _, rows := range lists {
		i := sort.Search(len(rows), func(i int) bool {
			return rows[i].Node > node || (rows[i].Node == node && rows[i].Zone >= zone)
		})
		found := i < len(rows) && rows[i].Node == node && rows[i].Zone == zone
		if found && (lowest == placement.NoScore || rows[i].Score < lowest) {
			lowest = rows[i].Score
		}
	}
	return lowest
}

// labelRows returns the rows of a table for each label of c that has any.
func labelRows(all []placement.ScoreRow, c *placement.Chain) (lists [][]placement.ScoreRow) {
	for _, l := range c.Spec.Labels {
		if rows := rowsFor(all, l.Key+"="+l.Value); len(rows) > 0 {
			lists = append(lists, rows)
		}
	}
	return lists
}

// rowsFor returns the rows whose chain is exactly that text.
func rowsFor(rows []placement.ScoreRow, chain string) []placement.ScoreRow {
	rows = rows[sort.Search(len(rows), func(i int) bool { return rows[i].Chain >= chain }):]
	if len(rows) == 0 || rows[0].Chain != chain {
		return nil
	}
	return rows[:sort.Search(len(rows), func(i int) bool { return rows[i].Chain > chain })]
}
