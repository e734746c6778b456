package redis

import (
	"context"
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// confirmWaitMS is how long a step waits for the replicas to confirm.
const confirmWaitMS = 10

// promote makes the server lead. Both commands arrive together, so no key expires before the token is written.
func (s *server) promote(ctx context.Context, v view, token placement.Token) (view, error) {
	if err := s.unmark(); err != nil {
		return v, err
	}
	s.led = token
	s.follows = false
	if err := s.link.tell(ctx, v.withoutLimit(words("REPLICAOF NO ONE"), writeToken(token))...); err != nil {
		return v, err
	}
	return s.inspect(ctx)
}

// lead carries out the step of a server that leads under the step's token.
func (s *server) lead(ctx context.Context, v view, step holder.Step) (holder.CopyState, error) {
	if !step.Serve { // again and again, because writes move the offset only once a replica has connected
		if err := s.link.tell(ctx, v.withoutLimit(writeToken(step.Token))...); err != nil {
			return holder.CopyState{}, err
		}
	}
	s.open = step.Serve
	if err := s.admit(ctx, s.leading(step)); err != nil {
		return holder.CopyState{}, err
	}
	v, err := s.link.look(ctx) // first, because WAIT moves the offset
	if err != nil {
		return holder.CopyState{}, err
	}
	confirmed, err := s.confirmed(ctx, step)
	if err != nil {
		return holder.CopyState{}, err
	}
	if err := s.makeRoom(ctx, v.info, len(confirmed) < len(step.Attach)); err != nil {
		return holder.CopyState{}, err
	}
	state := s.state(holder.RolePrimary, v)
	state.Confirmed = confirmed
	s.ledAt = state.Position
	if step.Serve {
		s.steady = &steady{step: step, state: state}
	}
	return state, nil
}

// confirmed returns the offsets of the replicas. Unless they are asked, they confirm only once a second.
func (s *server) confirmed(ctx context.Context, step holder.Step) (map[placement.NodeID]uint64, error) {
	replies, err := s.link.ask(ctx, words("ROLE"))
	if err != nil {
		return nil, err
	}
	connected := len(parseReplicas(replies[0], step.Attach))
	replies, err = s.link.ask(ctx, command{"WAIT", max(step.Acks, connected), confirmWaitMS}, words("ROLE"))
	if err != nil {
		return nil, err
	}
	return parseReplicas(replies[1], step.Attach), nil
}

// parseReplicas returns the attached replicas that have confirmed an offset, from a primary's reply to ROLE.
func parseReplicas(reply any, attached []placement.NodeID) map[placement.NodeID]uint64 {
	offsets := map[placement.NodeID]uint64{}
	parts, _ := reply.([]any)
	if len(parts) < 3 {
		return offsets
	}
	replicas, _ := parts[2].([]any)
	for _, r := range replicas {
		fields := texts(r) // its announced name, its port, and the offset
		if len(fields) < 3 {
			continue
		}
		node := placement.NodeID(fields[0])
		offset, _ := strconv.ParseUint(fields[2], 10, 64)
		if offset > 0 && slices.Contains(attached, node) {
			offsets[node] = offset
		}
	}
	return offsets
}
