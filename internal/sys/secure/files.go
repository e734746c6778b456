package secure

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// follower re-reads files and detects changes.
type follower struct {
	paths   []string
	refused atomic.Pointer[error] // the first error for the present content; nil if it was accepted

	mu       sync.Mutex
	hash     [sha256.Size]byte // hash of the content or error at the last attempt
	accepted bool              // whether that content was accepted
}

// refresh reads the files and passes their content to apply, unless it is the content
// that was accepted last. It reports whether apply has accepted it. Refused content is
// tried again each time, because it may become valid later, but an error is returned only
// once until something changes.
func (f *follower) refresh(apply func(texts [][]byte) error) (changed bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	texts, err := readAll(f.paths)
	found := sha256.Sum256(fmt.Appendf(nil, "%q %v", texts, err))
	same := found == f.hash
	if same && f.accepted {
		return false, nil
	}
	if err == nil {
		err = apply(texts)
	}
	f.hash, f.accepted = found, err == nil
	if same && err != nil {
		return false, nil
	}
	if err == nil {
		f.refused.Store(nil)
	} else {
		f.refused.Store(new(err))
	}
	return f.accepted, err
}

// fileBytesMax limits the size of a file.
const fileBytesMax = limits.KeyFileBytes

func readAll(paths []string) ([][]byte, error) {
	var texts [][]byte
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil && info.Size() > fileBytesMax {
			err = fmt.Errorf("%s has %d bytes: at most %d are allowed", path, info.Size(), fileBytesMax)
		}
		var text []byte
		if err == nil {
			text, err = readLimited(path)
		}
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// readLimited reads a file whose size may be unknown, such as a pipe or a device.
func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	if len(text) > fileBytesMax {
		return nil, fmt.Errorf("%s is too large: at most %d bytes are allowed", path, fileBytesMax)
	}
	return text, err
}

// validLabel reports whether a cluster name is a valid DNS label.
func validLabel(name string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789-"
	return name != "" && len(name) <= 63 && strings.Trim(name, letters) == "" && name[0] != '-' && name[len(name)-1] != '-'
}
