package scoring

import "slices"

// Kinds of useless answers. The API and the metrics use these names.
const (
	FaultPanic       = "panic"
	FaultLate        = "late"
	FaultOutOfRange  = "out-of-range"
	FaultUnknownNode = "unknown-node"
	// FaultNoRefusal means that a missing copy waits, because Refuse is late or panics.
	FaultNoRefusal = "repair-waits"
)

// FaultKinds returns all kinds.
func FaultKinds() []string {
	return []string{FaultNoRefusal, FaultPanic, FaultLate, FaultOutOfRange, FaultUnknownNode}
}

// Fault counts the useless answers of one kind.
type Fault struct {
	Kind    string `json:"kind"`
	Count   int    `json:"count"`
	Example string `json:"example"` // a sentence without its period, such as "Score(a, n1) returned 90"
	Stack   string `json:"-"`       // of a panic
}

// Report is what the leader has found wrong with its scorer lately. It passes it on with its probes.
type Report struct {
	Paused string  `json:"paused,omitempty"` // why the leader evicts nothing, or ""
	Faults []Fault `json:"faults,omitempty"`
}

// Find returns the fault of a kind, or nil.
func Find(faults []Fault, kind string) *Fault {
	if i := slices.IndexFunc(faults, func(f Fault) bool { return f.Kind == kind }); i >= 0 {
		return &faults[i]
	}
	return nil
}
