//go:build nextlevel

package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Level is one above the released level: this build is for upgrade tests.
const Level = feature.Latest + 1

// opNote is far above the numbers of real operations.
const opNote opKind = 200

// Note is an operation of the next level that changes nothing.
type Note struct {
	Text string `cbor:"1,keyasint"`
}

func (*Note) kind() opKind { return opNote }

func nextLevelOperation(k opKind) (operation, bool) {
	return handledBy(func(*tx, *Note) Result {
		return refuse(placement.Unsupported, "a note has no effect")
	}), k == opNote
}
