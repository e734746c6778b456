package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The agent paces an adapter by delaying its answers. A result arrives only with the next request, so the
// delay is a small part of the time for which a copy has been working.
const (
	paceMin   = 5 * time.Millisecond
	paceStop  = 20 * time.Millisecond // at most, while a step stops a copy that may be serving
	paceMax   = 500 * time.Millisecond
	paceParts = 50 // of the time for which a copy has been working
	idleParts = 10 // of a lease
)

// Limits of what an adapter says.
const (
	addressBytesMax = 255
	errorRunesMax   = limits.AdapterTextRunes
	errorsMax       = 10 // in one answer
)

// Ask takes the results of a process, and answers with the newest step of each copy: at once if one of them
// has not been sent, and otherwise after a while.
func (a *Adapter) Ask(ctx context.Context, in *api.AdapterRequest) (*api.Steps, error) {
	id, err := parseProcess(in.Process)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if isNew, err := a.recognize(id); err != nil {
		return nil, err
	} else if isNew {
		a.replace(&process{id: id}, errReplaced)
	}
	a.asked = a.cfg.Awake()
	a.free = in.FreeBytes
	problems := append(a.takeFeatures(in.Features), a.take(in.Copies)...)
	if len(problems) > 0 && !slices.Equal(problems, a.errors) {
		go a.log.Warn("the adapter's request has errors", "errors", problems) // steps go on if nobody reads the log
	}
	a.errors = problems
	a.extend(a.asked)
	a.await(ctx)
	if _, err := a.recognize(id); err != nil || ctx.Err() != nil {
		return nil, cmp.Or(err, ctx.Err())
	}
	out := &api.Steps{Steps: a.send(), Errors: problems}
	a.arm()
	return out, nil
}

// takeFeatures notes what the process announces, and returns what is wrong with that.
func (a *Adapter) takeFeatures(names []string) (problems []string) {
	a.features = holder.Features{}
	for _, name := range names {
		switch name {
		case api.FeatureStop:
			a.features.Stop = true
		case api.FeatureSetAside:
			a.features.SetAside = true
		default:
			problems = []string{fmt.Sprintf("features: %.40q is unknown: use stop or set-aside", name)}
		}
	}
	if a.features.SetAside && !a.features.Stop {
		problems = append(problems, "features: set-aside is not used without stop")
	}
	return problems
}

// take acts on the states of the copies, and returns what is wrong with them.
func (a *Adapter) take(states []api.CopyState) (problems []string) {
	times := make(map[holder.Replica]int, len(states))
	for _, s := range states {
		times[replicaOf(&s)]++
	}
	a.held = a.held[:0]
	for i := range states {
		s := &states[i]
		r := replicaOf(s)
		var err error
		switch err = checkReplica(r); {
		case times[r] == 0: // a duplicate that has been refused
			continue
		case err != nil:
		case times[r] > 1:
			err, times[r] = errors.New("the copy is listed more than once"), 0
			a.held = append(a.held, r)
			if c := a.copies[r]; c != nil {
				c.step.finish(result{err: invalidState(err)})
			}
		default:
			if holder.Role(s.Role) != holder.RoleDropped {
				a.held = append(a.held, r)
			}
			err = a.takeResult(r, s)
		}
		if err != nil && len(problems) < errorsMax {
			problems = append(problems, fmt.Sprintf("copies[%d] of chain %.80q: %v", i, s.Chain, err))
		}
	}
	return problems
}

// takeResult acts on the state of one copy. It returns an error if that is invalid.
func (a *Adapter) takeResult(r holder.Replica, s *api.CopyState) (invalid error) {
	var out result
	switch {
	case s.Step == 0:
		return nil
	case s.Error != "":
		out.err = errors.New(oneLine(string(s.Error)))
		out.state.Health = healthOf(s) // a full volume may be the cause
	default:
		if out.state, invalid = stateOf(s); invalid != nil {
			out.err = invalidState(invalid)
		}
	}
	c := a.copies[r]
	if c == nil || s.Step > c.sent { // a step of an earlier agent
		return invalid
	}
	if c.claim != nil && c.claim.by == a.asking && s.Error == "" && !s.Busy {
		if s.Step > c.served || s.Step == c.served && out.state.Role == holder.RoleSealed {
			a.release(c) // also if Do no longer waits
		}
	}
	if s.Step == c.sent {
		c.working = false
	}
	if c.step != nil && s.Step == c.step.number {
		c.address = cmp.Or(out.state.Address, c.address)
		c.step.finish(out)
		if c.step.Role == holder.RoleDropped && out.state.Role == holder.RoleDropped {
			delete(a.copies, r)
		}
	}
	return invalid
}

func invalidState(err error) error { return fmt.Errorf("the adapter's report is invalid: %w", err) }

// await waits until the process should get its answer. It unlocks a while it waits.
func (a *Adapter) await(ctx context.Context) {
	asking, began := a.asking, time.Now()
	for over := false; !over && a.asking == asking; {
		timer, next := time.NewTimer(a.pace()-time.Since(began)), a.changed.Next()
		a.mu.Unlock()
		select {
		case <-next:
		case <-timer.C:
			over = true
		case <-ctx.Done():
			over = true
		}
		timer.Stop()
		a.mu.Lock()
	}
}

// pace returns by how much an answer is delayed.
func (a *Adapter) pace() time.Duration {
	now, delay := a.cfg.Awake(), min(paceMax, a.cfg.Lease()/idleParts)
	for _, c := range a.copies {
		switch {
		case c.step != nil && c.step.number > c.sent:
			return 0
		case c.working && c.stopped != 0:
			delay = min(delay, max(paceMin, (now-c.stopped)/paceParts), paceStop)
		case c.working:
			delay = min(delay, max(paceMin, (now-c.busy)/paceParts))
		}
	}
	return delay
}

// send returns the newest step of each copy, also those that were sent before: an answer may get lost.
func (a *Adapter) send() []api.Step {
	now, steps := a.cfg.Awake(), make([]api.Step, 0, len(a.copies))
	for _, c := range a.copies {
		if c.step != nil && c.step.Serve && !a.mayServe(c, now) {
			c.step.finish(result{err: errNoLease})
			c.step = nil
		}
		if c.step == nil {
			continue
		}
		if c.step.number > c.sent && !c.working {
			c.working, c.busy = true, now
		}
		if c.sent = c.step.number; c.step.Role == holder.RolePrimary {
			c.led = c.step.Token
		}
		step := c.step.render()
		if c.claim != nil && !c.step.Serve {
			step.TimeoutMS = max(a.lockOutTime(c, now).Milliseconds(), 1)
		}
		steps = append(steps, step)
	}
	slices.SortFunc(steps, func(a, b api.Step) int { return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.ID, b.ID)) })
	return steps
}

// lockOutTime returns how long the program may try to lock the clients of c out. It then has the margin to kill
// that one server and to say so, before the step fails or the supervisor kills all servers.
//
// A pause uses that time up, and the program would kill a sound server. So it gets the grace period instead, for
// which a supervisor waits that was paused too.
func (a *Adapter) lockOutTime(c *replica, now time.Duration) time.Duration {
	left := c.claim.until - now
	if !c.step.deadline.IsZero() {
		left = min(left, time.Until(c.step.deadline))
	}
	grace := a.pauses.Grace()
	if grace == 0 && now >= c.claim.until-a.margin()/killParts {
		grace = pauses.GraceMax // the program still lives, so its supervisor was paused for longer than the agent
	}
	left = max(left, grace)
	return max(left-a.margin(), left/2) // a short step must not kill a sound server
}

// render returns the step as it is sent. No list or map is null.
func (s *step) render() api.Step {
	out := api.Step{
		Chain: string(s.Chain), ID: s.ID, Step: s.number, Role: string(s.Role), Acks: s.Acks, Labels: s.Labels,
		Member: s.Member, Members: names(s.Members), Seal: s.Seal, Token: s.Token,
		Primary: api.NullString(s.Primary), Promote: s.Promote, Attach: names(s.Attach),
		Successor: api.NullString(s.Successor), Serve: s.Serve, Aside: s.Aside,
	}
	if !s.deadline.IsZero() {
		out.TimeoutMS = max(time.Until(s.deadline).Milliseconds(), 1)
	}
	if out.Labels == nil {
		out.Labels = map[string]string{}
	}
	if s.From != nil {
		out.From = &api.Position{Token: s.From.Token, Offset: s.From.Offset}
	}
	return out
}

func names(nodes []placement.NodeID) []string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = string(n)
	}
	return out
}

func replicaOf(s *api.CopyState) holder.Replica {
	return holder.Replica{Chain: placement.ChainID(s.Chain), ID: s.ID}
}

func checkReplica(r holder.Replica) error {
	if _, err := placement.ParseChainID(string(r.Chain)); err != nil {
		return fmt.Errorf("chain: %w", err)
	}
	if len(r.ID) > placement.DataIDMax || !isName(r.ID, "-") {
		return fmt.Errorf("id: %.80q is not the id of a step", r.ID)
	}
	return nil
}

// stateOf checks and converts the result of a step that has succeeded.
func stateOf(s *api.CopyState) (holder.CopyState, error) {
	out := holder.CopyState{Role: holder.Role(s.Role), Address: string(s.Address)}
	switch out.Role {
	case holder.RoleDropped, holder.RoleStopped:
		return holder.CopyState{Role: out.Role}, nil
	case holder.RoleSealed, holder.RoleReplica, holder.RolePrimary:
	default:
		return holder.CopyState{}, fmt.Errorf("role: %.40q is unknown: use sealed, replica, primary, dropped or stopped", s.Role)
	}
	if !isAddress(out.Address) {
		return holder.CopyState{}, fmt.Errorf("address: %.80q is not host:port with a host that others can reach", s.Address)
	}
	if p := s.Position; p != nil {
		out.Position = &placement.Position{Token: p.Token, Offset: p.Offset}
	} else if p := s.Unproven; p != nil {
		out.Unproven = &placement.Position{Token: p.Token, Offset: p.Offset}
	}
	out.Busy = s.Busy
	out.Health = healthOf(s)
	out.Confirmed = make(map[placement.NodeID]uint64, len(s.Confirmed))
	for node, offset := range s.Confirmed {
		out.Confirmed[placement.NodeID(node)] = offset
	}
	return out, nil
}

// healthOf returns the health of a copy within the limits. It fails no step, because it proves nothing.
func healthOf(s *api.CopyState) holder.Health {
	bounded := func(bytes *uint64) *uint64 {
		if bytes == nil {
			return nil
		}
		return new(min(*bytes, placement.SizeBytesMax))
	}
	return holder.Health{
		FreeBytes: bounded(s.FreeBytes), SizeBytes: bounded(s.SizeBytes),
		Applied: s.Applied, Progress: s.Progress, Warning: oneLine(s.Warning),
	}
}

func isAddress(text string) bool {
	host, port, err := net.SplitHostPort(text)
	if number, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || number == 0 || len(text) > addressBytesMax {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsUnspecified() && ip.Zone() == ""
	}
	return isName(host, "-._")
}

// isName reports whether text is not empty, and has only ASCII letters, digits and the given characters.
func isName(text, others string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune(others, r))
	})
}

// oneLine returns the beginning of a text, without line breaks and other control characters.
func oneLine(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return r <= ' ' || r == 0x7f })
	return fmt.Sprintf("%.*s", errorRunesMax, strings.Join(words, " "))
}
