package redis

import (
	"context"
	"fmt"
	"net"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// source is a primary under one token. The zero value stands for nobody.
type source struct {
	address string
	token   placement.Token
}

func sourceOf(step holder.Step) source {
	if step.Role != holder.RoleReplica {
		return source{}
	}
	return source{address: step.Primary, token: step.Token}
}

// follow makes the server follow the primary of a replica's step, and nobody after any other step.
func (s *server) follow(ctx context.Context, v view, step holder.Step) (holder.CopyState, error) {
	role := holder.RoleSealed
	var err error
	if step.Role == holder.RoleReplica {
		role = holder.RoleReplica
		err = s.connect(ctx, v, step)
	} else {
		err = s.seal(ctx)
	}
	if err != nil {
		return holder.CopyState{}, err
	}
	if err := s.makeRoom(ctx, v.info, false); err != nil {
		return holder.CopyState{}, err
	}
	if err := s.link.acknowledge(ctx); err != nil { // after a full sync, the primary waits for that
		return holder.CopyState{}, err
	}
	v, err = s.link.look(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	v, err = s.settle(ctx, v)
	if err != nil {
		return holder.CopyState{}, err
	}
	state := s.state(role, v)
	s.steady = nil
	if v.info["master_link_status"] == "up" {
		s.steady = &steady{step: step, state: state}
	}
	return state, nil
}

func (s *server) followNobody() command { return words("REPLICAOF", s.Host, "0") }

// seal ends all replication, and leaves no login to clients or replicas.
func (s *server) seal(ctx context.Context) error {
	s.follows = false
	s.steady = nil
	if err := s.link.tell(ctx, s.followNobody()); err != nil {
		return err
	}
	s.led = 0
	s.source = source{}
	if s.open { // it has lost its role in a step with Serve
		if err := s.closeClients(ctx); err != nil {
			return err
		}
	}
	return s.admit(ctx, s.closed())
}

// connect makes the server follow the primary of a step.
func (s *server) connect(ctx context.Context, v view, step holder.Step) error {
	if s.follows && s.source == sourceOf(step) && v.info["master_port"] != "0" {
		refused, err := s.isRefused(ctx)
		if err != nil {
			return err
		}
		if !refused {
			return s.admit(ctx, s.closed())
		}
		s.tries++ // at once; by itself, Redis would try again only after a second
	}
	host, port, err := net.SplitHostPort(step.Primary)
	if err != nil {
		return fmt.Errorf("the address of the primary: %w", err)
	}
	if err := s.seal(ctx); err != nil {
		return err
	}
	if err := s.unmark(); err != nil {
		return err
	}
	user := replicaUser(step, s.Node)
	secret := s.secrets.replicas[s.tries%len(s.secrets.replicas)] // the primary may know only one of them
	login := words("CONFIG SET", "masteruser", user, "masterauth", adapter.Password(secret, user))
	if err := s.link.tell(ctx, login); err != nil {
		return err
	}
	s.source = sourceOf(step)
	if err := s.link.tell(ctx, words("REPLICAOF", host, port)); err != nil {
		return err
	}
	s.follows = true
	return nil
}

// isRefused reports whether a replica waits to connect again.
func (s *server) isRefused(ctx context.Context) (bool, error) {
	replies, err := s.link.ask(ctx, words("ROLE"))
	if err != nil {
		return false, err
	}
	role := texts(replies[0])
	return len(role) > 3 && role[3] == "connect", nil
}
