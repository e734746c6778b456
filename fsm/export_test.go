package fsm

// SetIndex lets a test apply several entries under one index, as if they were one.
func (m *Machine) SetIndex(index uint64) { stateOf(m).index = index }
