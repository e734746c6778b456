package transport

import (
	"errors"
	"fmt"
)

// ErrWrongInstance is wrapped by the error of a dial that did not reach the intended instance: another
// instance answered, or the target names none. No payload was sent.
var ErrWrongInstance = errors.New("wrong instance")

// Target is the destination of a stream: an instance, and the address at which it is expected. Targets are
// comparable, and serve as the keys of pooled streams.
//
// An address alone does not identify a node, because nodes may restart at each other's addresses
// (docs/internals/rules.md#s27). If node C restarts at node B's address, a leader that dialed by address would
// count C's acknowledgements as B's, and could commit an entry that no majority has stored.
type Target struct {
	Instance string
	Address  string

	anyInstance bool
}

// Anyone returns the target for whichever node answers at addr. It is only for finding a
// cluster and its members.
func Anyone(addr string) Target { return Target{Address: addr, anyInstance: true} }

// checkDialable returns an error if the target cannot be dialed.
func (t Target) checkDialable() error {
	switch {
	case t.Instance == "" && !t.anyInstance:
		return fmt.Errorf("%w: it is not known which instance should answer", ErrWrongInstance)
	case t.Address == "":
		return fmt.Errorf("the address of instance %s is not known", t.Instance)
	}
	return nil
}

// checkReply returns an error unless the intended instance has accepted the stream. The dialer must check
// the instance itself, because older releases accept streams that are meant for another instance.
func (t Target) checkReply(rep helloReply) error {
	wrong := !t.anyInstance && rep.from.Instance != t.Instance
	switch {
	case rep.refused != nil && (!wrong || rep.from.Instance == ""):
		return rep.refused
	case wrong && rep.refused != nil && (rep.refused.Code == CodeWrongClusterName || rep.refused.Code == CodeWrongClusterID):
		return fmt.Errorf("%w: %w", ErrWrongInstance, rep.refused)
	case wrong: // any other refusal came from the wrong node, and says nothing about the target
		return fmt.Errorf("%w: node %q answers there, with instance %s instead of %s", ErrWrongInstance, rep.from.Node, rep.from.Instance, t.Instance)
	}
	return nil
}

// checkTarget refuses a stream that is meant for another instance. While Config.Contested is true, it also
// refuses Raft and pull streams that name no instance.
func (m *Mux) checkTarget(own Identity, h hello) *Refused {
	switch {
	case h.toInstance != "" && h.toInstance != own.Instance:
		return newRefusal(CodeWrongInstance, "this is node %q with instance %s, not instance %s",
			own.Node, own.Instance, h.toInstance)
	case h.toInstance == "" && (h.kind == KindRaft || h.kind == KindPull) && m.cfg.Contested():
		return newRefusal(CodeWrongInstance,
			"node %q has the former address of another node, and cannot tell whom node %q means: upgrade that one",
			own.Node, h.from.Node)
	}
	return nil
}
