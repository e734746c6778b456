package transport

import (
	"errors"
	"fmt"
)

// ErrWrongInstance is wrapped by the error of a dial that has not reached the instance that it
// was meant for, because another one answered, or because it is unknown. Nothing was sent.
var ErrWrongInstance = errors.New("wrong instance")

// Target is the destination of a stream: an instance, and the address at which it is expected.
// An address alone identifies nobody, because nodes may restart at each other's addresses
// (docs/internals/rules.md#s27). Targets are comparable, and kept streams are kept by target.
type Target struct {
	Instance string
	Address  string

	anyone bool
}

// Anyone returns the target for whichever node answers at addr. It is only for finding a
// cluster and its members.
func Anyone(addr string) Target { return Target{Address: addr, anyone: true} }

// check returns an error if the target cannot be dialed.
func (t Target) check() error {
	switch {
	case t.Instance == "" && !t.anyone:
		return fmt.Errorf("%w: it is not known which instance should answer", ErrWrongInstance)
	case t.Address == "":
		return fmt.Errorf("the address of instance %s is not known", t.Instance)
	}
	return nil
}

// checkReply returns an error unless the target has accepted the stream. The dialer cannot
// leave this to the acceptor: older releases ignore whom a stream is meant for.
func (t Target) checkReply(rep reply) error {
	wrong := !t.anyone && rep.from.Instance != t.Instance
	switch {
	case rep.refused != nil && (!wrong || rep.from.Instance == ""):
		return rep.refused
	case wrong && rep.refused != nil && (rep.refused.Code == CodeWrongClusterName || rep.refused.Code == CodeWrongClusterID):
		return fmt.Errorf("%w: %w", ErrWrongInstance, rep.refused)
	case wrong: // its other refusals say nothing about the target
		return fmt.Errorf("%w: node %q answers there, with instance %s instead of %s", ErrWrongInstance, rep.from.Node, rep.from.Instance, t.Instance)
	}
	return nil
}

// checkTarget refuses a stream that is meant for another instance, or may be.
func (m *Mux) checkTarget(own Identity, h hello) *Refused {
	switch {
	case h.to != "" && h.to != own.Instance:
		return refuse(CodeWrongInstance, "this is node %q with instance %s, not instance %s", own.Node, own.Instance, h.to)
	case h.to == "" && (h.kind == KindRaft || h.kind == KindPull) && m.cfg.Contested():
		return refuse(CodeWrongInstance, "node %q has the former address of another node, and cannot tell whom node %q means: upgrade that one", own.Node, h.from.Node)
	}
	return nil
}
