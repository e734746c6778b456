package secure

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// ParseKey decodes a gossip key: 16, 24 or 32 bytes in base64.
func ParseKey(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(textfile.Trim(text))
	if err != nil {
		return nil, fmt.Errorf("not base64: generate a key with: head -c 32 /dev/urandom | base64")
	}
	switch len(key) {
	case 16, 24, 32:
		return key, nil
	}
	return nil, fmt.Errorf("%d bytes: use 16, 24 or 32", len(key))
}

// keysMax limits the keys in a file, because a packet that does not match any key is
// tried with all of them.
const keysMax = limits.GossipKeys

// Keys holds the gossip keys of a file, one per line. The first one encrypts, and all of
// them can decrypt. Empty lines and lines that start with # are ignored. Create one with
// [LoadKeys].
type Keys struct {
	files follower
	now   atomic.Pointer[[][]byte]
}

// LoadKeys loads a file of gossip keys.
func LoadKeys(path string) (*Keys, error) {
	k := &Keys{files: follower{paths: []string{path}}}
	if _, err := k.Refresh(); err != nil {
		return nil, err
	}
	return k, nil
}

// All returns the current keys. The caller must not change them.
func (k *Keys) All() [][]byte { return *k.now.Load() }

// Refresh re-reads the file and reports whether the keys have changed. If the file is
// invalid, the old keys remain in use, and the error is returned once.
func (k *Keys) Refresh() (changed bool, err error) {
	return k.files.refresh(func(texts [][]byte) error {
		keys, err := parseKeys(k.files.paths[0], string(texts[0]))
		if err == nil {
			k.now.Store(&keys)
		}
		return err
	})
}

func parseKeys(path, text string) ([][]byte, error) {
	if decoded, err := textfile.Decode([]byte(text)); err == nil { // comments may have any encoding
		text = string(decoded)
	}
	var keys [][]byte
	number := 0
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)) {
		number++
		line = textfile.Trim(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, err := ParseKey(line)
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", path, number, err)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > keysMax {
		return nil, fmt.Errorf("%s: %d keys: use 1 to %d, one per line", path, len(keys), keysMax)
	}
	return keys, nil
}
