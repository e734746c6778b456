package placement

import (
	"crypto/sha256"
	"fmt"
)

// NextInstance returns the new instance id of a data directory that is reset to join again.
// It is derived from the old id, so that others can recognize the directory.
func NextInstance(instance string) string {
	id := sha256.Sum256([]byte("reset:" + instance))
	id[6] = id[6]&0x0f | 0x80 // UUID version 8
	id[8] = id[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
}

// dataDirResetsMax is how many successive resets of a data directory [WasInstance] can trace.
const dataDirResetsMax = 16

// WasInstance reports whether the first instance id results from the second by resets of the same data
// directory; see [NextInstance].
func WasInstance(instance, old string) bool {
	for range dataDirResetsMax {
		if old = NextInstance(old); old == instance {
			return true
		}
	}
	return false
}
