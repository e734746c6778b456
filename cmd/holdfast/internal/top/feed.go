package top

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

const (
	patience     = 3 * time.Second // for all answers of one node
	decisionsMax = 500             // so much of the history is read
	episodesMax  = 100
	actsMax      = 50
	movesMax     = 100
	lackingMax   = 50 // chains that lack copies, if there are too many to read all
	foundMax     = 50
)

// State is what a node knows of its cluster.
type State struct {
	Asked     time.Time // by the clock of this machine
	Overview  api.Overview
	Chains    []api.Chain // sorted by id
	Some      bool        // Chains has only some of those that lack copies, and the chosen one: there are more than [api.LimitMax]
	Config    api.Config
	Decisions []api.Decision  // newest first
	Acts      []api.ActRecord // newest first
	Story     *api.Story      // nil: the server is too old
	Moves     []api.Move
	Answer    Answer
	Paused    time.Duration // the part of Load that only waited, and cost the node nothing

	lastRead client.Meta // of the last answer after the overview

	silent bool // no node answers any more
	past   bool // it was wound back
}

// Answer is the answer to an [Ask].
type Answer struct {
	Ask     Ask
	Trouble string // why the request failed; "" = it succeeded
	Why     *api.Explanation
	Stop    *api.CanStop
	Node    *api.Node
	Found   []string
	Workers []api.Worker // those that own most come first

	Quarantined []api.QuarantinedChain // of that pool
}

// Feed reads the state of a cluster. It stays with one node until that does not answer, or knows
// no leader.
type Feed struct {
	dial   func(addrs ...string) (*client.Client, error)
	client *client.Client // begins at addrs[at], and leaves a silent node by itself; nil: not dialed yet
	addrs  []string
	at     int // in addrs
	last   *State
}

// NewFeed returns a feed that asks the nodes at addrs first, and later also the other voters.
func NewFeed(addrs []string, dial func(addrs ...string) (*client.Client, error)) *Feed {
	return &Feed{dial: dial, addrs: slices.Clone(addrs)}
}

// Load returns the present state, with the answer to ask. It prefers a node that knows a leader, and fails only if no node
// answers.
func (f *Feed) Load(ctx context.Context, ask Ask) (*State, error) {
	var leaderless *State
	var failed error
	for range len(f.addrs) {
		s, err := f.readOneRevision(ctx, ask)
		switch {
		case err != nil:
			if !trust.IsMismatch(failed) { // that says more than the error of a node that is down
				failed = err
			}
		case s.staleness() == "":
			f.keep(s)
			return s, nil
		case leaderless == nil:
			leaderless = s
		}
		f.at = (f.at + 1) % len(f.addrs)
		f.client = nil
	}
	if leaderless == nil {
		return nil, failed
	}
	f.keep(leaderless)
	return leaderless, nil
}

// keep remembers a state, and the addresses of the voters.
func (f *Feed) keep(s *State) {
	f.last = s
	for i := range s.Overview.Nodes {
		n := &s.Overview.Nodes[i]
		if n.Voter && n.HTTP != "" && !slices.Contains(f.addrs, n.HTTP) {
			f.addrs = append(f.addrs, n.HTTP)
			f.client = nil
		}
	}
}

// overviewAge is how long a node repeats its overview at least.
const overviewAge = 500 * time.Millisecond

// readOneRevision reads the state again if its parts are newer than its overview. It does so only once, because
// a busy cluster never rests, and the next picture follows soon.
func (f *Feed) readOneRevision(ctx context.Context, ask Ask) (*State, error) {
	s, err := f.read(ctx, ask)
	if err != nil || s.lastRead.Revision <= s.Overview.Status.Revision || !wait.Sleep(ctx, overviewAge) {
		return s, err
	}
	if again, err := f.read(ctx, ask); err == nil {
		s = again
	}
	s.Paused = overviewAge
	return s, nil
}

// read reads the state from one node. What cannot have changed is not read again.
func (f *Feed) read(ctx context.Context, ask Ask) (*State, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if f.client == nil {
		c, err := f.dial(slices.Concat(f.addrs[f.at:], f.addrs[:f.at])...)
		if err != nil {
			return nil, err
		}
		f.client = c
	}
	c := f.client
	o, err := c.Overview(ctx, client.At(api.Stale))
	if err != nil {
		return nil, err
	}
	s := &State{Asked: time.Now(), Overview: *o}
	l := f.last
	same := l != nil && l.Overview.Status.Index == o.Status.Index && l.Overview.Status.Cluster == o.Status.Cluster && o.Status.MovesOpen == 0
	same = same && !l.countsDown(ask.Chain)
	if same {
		s.Chains, s.Some, s.Config, s.Decisions, s.Acts = l.Chains, l.Some, l.Config, l.Decisions, l.Acts
	} else if err := s.fill(ctx, c, l); err != nil {
		return nil, err
	}
	same = same && s.staleness() == "" && l.staleness() == ""
	if same && l.Story != nil && l.Story.Revision >= o.Status.Revision {
		s.Story = l.Story
	} else if err := s.readStory(ctx, c); err != nil {
		return nil, err
	}
	if same && l.Answer.Ask == ask && l.Answer.Trouble == "" {
		s.Answer = l.Answer
		return s, nil
	}
	s.Answer.Ask = ask
	if err := s.answer(ctx, c); err != nil {
		s.Answer.Trouble = err.Error()
		if p := (*api.Problem)(nil); errors.As(err, &p) {
			s.Answer.Trouble = p.Detail
		}
	}
	return s, nil
}

func (s *State) readStory(ctx context.Context, c *client.Client) (err error) {
	s.Story, err = c.Story(ctx, client.StoryFilter{Limit: episodesMax}, client.At(api.Stale))
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.NotFound {
		return nil
	}
	return err
}

// countsDown reports whether a chain is in cooldown, so that it changes without the log.
func (s *State) countsDown(id string) bool {
	return slices.ContainsFunc(s.Chains, func(c api.Chain) bool { return c.ID == id && c.CooldownRemaining > 0 })
}

// fill reads all but the overview and the answer. Of the history, it reads only what the last state
// does not have.
func (s *State) fill(ctx context.Context, c *client.Client, last *State) error {
	stale := client.At(api.Stale)
	if err := s.readChains(ctx, c); err != nil {
		return err
	}
	config, err := c.Config(ctx, stale)
	if err != nil {
		return err
	}
	filter, known := client.DecisionFilter{Limit: decisionsMax}, []api.Decision(nil)
	if last != nil && last.Overview.Status.Cluster == s.Overview.Status.Cluster && len(last.Decisions) > 0 {
		known = last.Decisions
		filter.Since = known[0].WallTime.Format(time.RFC3339Nano)
	}
	decisions, err := c.Decisions(ctx, filter, stale)
	if err != nil {
		return err
	}
	acts, err := c.Audit(ctx, client.ActFilter{Limit: actsMax}, stale, client.WithMeta(&s.lastRead))
	if err != nil {
		return err
	}
	s.Config, s.Decisions, s.Acts = *config, newer(decisions.Decisions, known), acts.Acts
	addFields(s.Decisions)
	if s.Overview.Status.MovesOpen > 0 {
		moves, err := c.Moves(ctx, client.Page{Limit: movesMax}, stale, client.WithMeta(&s.lastRead))
		if err != nil {
			return err
		}
		s.Moves = moves.Moves
	}
	return nil
}

// newer returns the newest decisions out of two lists that may overlap. Both have the newest first.
func newer(read, known []api.Decision) []api.Decision {
	out := slices.Clone(read)
	for i := range known {
		if len(out) < decisionsMax && (len(read) == 0 || known[i].Revision < read[len(read)-1].Revision) {
			out = append(out, known[i])
		}
	}
	return out
}

// readChains reads all chains or, if they are too many, the first of those that lack copies.
func (s *State) readChains(ctx context.Context, c *client.Client) error {
	pages := []client.Page{{Limit: api.LimitMax}}
	n := s.Overview.Status.Chains
	if s.Some = n.Total > api.LimitMax; s.Some {
		pages = nil
		for _, p := range []struct {
			health string
			chains int
		}{{"unavailable", n.Unavailable}, {"under", n.Under}} {
			if p.chains > 0 {
				pages = append(pages, client.Page{Health: p.health, Limit: lackingMax})
			}
		}
	}
	for _, p := range pages {
		list, err := c.Chains(ctx, p, client.At(api.Stale))
		if err != nil {
			return err
		}
		s.Chains = append(s.Chains, list.Chains...)
	}
	s.sortChains()
	return nil
}

func (s *State) sortChains() {
	slices.SortFunc(s.Chains, func(a, b api.Chain) int { return strings.Compare(a.ID, b.ID) })
}

// answer reads the answer to what the user wants to know.
func (s *State) answer(ctx context.Context, c *client.Client) (err error) {
	a := &s.Answer
	noted := client.WithMeta(&s.lastRead)
	switch {
	case a.Ask.Find != "" && s.Some:
		var list *api.ChainList
		if list, err = c.Chains(ctx, client.Page{Prefix: a.Ask.Find, Limit: foundMax}, client.At(api.Stale)); err == nil {
			for i := range list.Chains {
				a.Found = append(a.Found, list.Chains[i].ID)
			}
		}
	case a.Ask.Pool != "":
		err = a.readWorkers(ctx, c, noted)
	case a.Ask.Node != "":
		if a.Node, err = c.Node(ctx, a.Ask.Node, client.At(api.Stale)); err == nil {
			a.Stop, err = c.CanStop(ctx, a.Ask.Node, noted)
		}
	case a.Ask.Chain != "":
		if s.Some && !slices.ContainsFunc(s.Chains, func(x api.Chain) bool { return x.ID == a.Ask.Chain }) {
			chain, err := c.Chain(ctx, a.Ask.Chain, client.At(api.Stale), noted)
			if err != nil {
				return err
			}
			s.Chains = append(slices.Clone(s.Chains), *chain)
			s.sortChains()
		}
		if a.Ask.Why {
			a.Why, err = c.Explain(ctx, a.Ask.Chain, noted)
		}
	}
	return err
}
