package replicas

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// write is an entry of a server's log. Its number is 0 for the first write of a primary.
type write struct {
	token  placement.Token
	number int
}

// server is a copy of software that replicates itself, with the adapter of
// docs/reference/protocols.md#adapter.
type server struct {
	holder.Replica
	node  *node
	port  int
	bound string // the port label that it holds

	log    []write
	blank  bool // it has lost data
	fullAt int  // the length at which a blank copy is full again

	step      holder.Step // the last one
	role      holder.Role
	connected bool // to the primary of step
	answered  int  // the length up to which a primary has answered writes

	health health
	claim  claim // the last promise of its node

	// These are for the checks.
	ordered *fsm.View       // the state that its last step was based on
	named   placement.Token // of the last grant whose preview called it overwritten
	forfeit forfeit
}

func (s *server) address() string { return fmt.Sprintf("%s:%d", s.node.id, s.port) }

func (s *server) position() *placement.Position {
	switch n := len(s.log); {
	case s.blank:
		return nil
	case n == 0:
		return new(placement.Position)
	default:
		return &placement.Position{Token: s.log[n-1].token, Offset: uint64(n)}
	}
}

func (s *server) serving() bool { return s.role == holder.RolePrimary && s.step.Serve }

// restart stops the server. It starts sealed, and empty unless the software is durable.
func (s *server) restart() {
	w := s.node.w
	s.role, s.connected = holder.RoleSealed, false
	if !w.durable {
		s.log, s.blank = nil, true
	}
	s.port += w.rng.IntN(4) / 3
}

func (s *server) lastToken() placement.Token {
	if len(s.log) == 0 {
		return 0
	}
	return s.log[len(s.log)-1].token
}

// stop ends the server until its next step, and keeps its data.
func (s *server) stop() {
	s.role = holder.RoleStopped
	s.connected = false
	s.bound = ""
}

// bind gives the server a port, unless another one holds it. Without a label, it finds a free one. A server that
// has a port goes on with that, as real ones do until they restart.
func (s *server) bind(port string) bool {
	holds := func(x *server) bool { return x != s && x.bound == port }
	if port != "" && slices.ContainsFunc(s.node.servers, holds) {
		return s.bound != ""
	}
	s.bound = port
	return true
}

// do carries out a step.
func (s *server) do(step holder.Step) holder.CopyState {
	was := s.step
	s.step, s.blank = step, s.blank && (step.Member || len(s.log) > 0)
	switch at := s.position(); {
	case step.Role == holder.RoleReplica:
		s.connected = s.connected && was.Token == step.Token && was.Primary == step.Primary
		s.role = holder.RoleReplica
	case step.Role == holder.RolePrimary && s.role == holder.RolePrimary && was.Token == step.Token:
	case step.Promote && (step.From == nil || at != nil && *at == *step.From):
		s.log = append(s.log, write{token: step.Token})
		s.role, s.blank, s.connected, s.answered = holder.RolePrimary, false, false, len(s.log)
		s.node.w.promoted(s)
	default:
		s.role, s.connected = holder.RoleSealed, false
	}
	state := holder.CopyState{Role: s.role, Address: s.address(), Position: s.position()}
	if s.role == holder.RolePrimary {
		state.Confirmed = map[placement.NodeID]uint64{}
		for _, r := range s.replicas() {
			state.Confirmed[r.node.id] = uint64(len(r.log))
		}
	}
	return state
}

// accepts reports whether r, which may be nil, can be connected to s.
func (s *server) accepts(r *server) bool {
	return r != nil && r.role == holder.RoleReplica && s.role == holder.RolePrimary && r.step.Token == s.step.Token &&
		r.step.Primary == s.address() && slices.Contains(s.step.Attach, r.node.id) && !s.node.has(unplugged) && !r.node.has(unplugged)
}

// replicas returns those that are connected to s.
func (s *server) replicas() (list []*server) {
	for _, n := range s.node.w.nodes {
		if r := n.server(s.Replica); s.accepts(r) && r.connected {
			list = append(list, r)
		}
	}
	return list
}

// lead is one step of a primary: it takes a write, sends its log on, and answers what enough replicas have.
func (s *server) lead() {
	w := s.node.w
	if s.serving() && w.rng.IntN(2) == 0 {
		w.writes++
		s.log = append(s.log, write{s.step.Token, w.writes})
	}
	w.history(s.ID).logs[s.step.Token] = s.log
	has := []int{len(s.log)}
	for _, n := range w.nodes {
		switch r := n.server(s.Replica); {
		case s.accepts(r):
			r.follow(s)
			has = append(has, len(r.log))
		case r != nil && r.step.Token == s.step.Token:
			r.connected = false
		}
	}
	slices.Sort(has)
	for k := s.step.Acks; s.serving() && k < len(has) && s.answered < has[len(has)-1-k]; s.answered++ {
		w.confirm(s, s.log[s.answered])
	}
}

// follow connects s to its primary, and copies a part of the log.
func (s *server) follow(primary *server) {
	w := s.node.w
	if !s.connected {
		if n := len(s.log); n > len(primary.log) || n > 0 && s.log[n-1] != primary.log[n-1] {
			w.judgeOverwrite(s, primary)
			s.log, s.blank = nil, true // a full sync destroys the old data first
		}
		if len(s.log) == 0 && s.forfeit.why == "" {
			s.forfeit = primary.forfeit // its node may not know yet that the data was purged
		}
		s.connected, s.fullAt = true, len(primary.log)
	}
	if !s.node.has(lagging) && !w.chance(4) {
		s.log = append(s.log, primary.log[len(s.log):min(len(s.log)+20, len(primary.log))]...)
	}
	s.blank = s.blank && len(s.log) < s.fullAt
}
