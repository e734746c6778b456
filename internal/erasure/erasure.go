// Package erasure decides whether a copy may be erased (docs/internals/rules.md#s38).
//
// The state machine asks before it orders a copy to be discarded. A node asks again before it deletes one,
// whether for the built-in store, a runner or an adapter. Each states what it knows, and a copy of which
// nothing is known stays. The package does no I/O, and has no state.
package erasure

// Facts is what the caller knows about one copy.
type Facts struct {
	// Guarded says that the state may be incomplete: nodes have yet to list their copies after a restore, or
	// the state does not know this process yet.
	Guarded bool
	// Kept says that the state names the copy as one to keep: it is current, a member, a version or an orphan.
	Kept bool
	// Released says that an operator has purged the copy, or that a numbered rule lets it go by name: its
	// version has ended, or must give way. On a node, a discard order counts, too.
	Released bool
	// Duplicate says that the chain has its desired live copies, and that they have all bytes of this one.
	Duplicate bool
	// Unproven says that another cluster may have made the copy, or that a restore or recovery lies between
	// then and now. Its epoch and version then say nothing about its age.
	Unproven bool
	// Obsolete says that, by its epoch and version, the copy belongs to a deleted chain, or that enough live
	// copies have replaced it.
	Obsolete bool
}

// Allowed reports whether the facts prove that the copy may be erased.
func Allowed(f Facts) bool {
	switch {
	case f.Guarded, f.Kept:
		return false
	case f.Released, f.Duplicate:
		return true
	case f.Unproven:
		return false
	}
	return f.Obsolete
}
