package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// format is the version of the manifests that this build writes and reads.
const format = 1

// manifest describes one backup. The checksum is that of its encoding, so every change of these
// types needs a new format.
type manifest struct {
	Format      int       `json:"format"`
	ID          string    `json:"id"`
	Time        time.Time `json:"time"`
	ClusterID   string    `json:"cluster_id"`
	ClusterName string    `json:"cluster_name"`
	Revision    uint64    `json:"revision"`
	Snapshot    blob      `json:"snapshot"`
	// Chains are those of the snapshot, sorted by id, without those that were deleted before their
	// content was read.
	Chains   []entry `json:"chains"`
	Checksum string  `json:"checksum"`
}

// blob identifies the bytes of a file. The zero value means none.
type blob struct {
	SHA256 string `json:"sha256,omitempty"`
	Size   int64  `json:"size,omitempty"`
}

// entry is a chain and the content that was saved, which may be newer than the snapshot.
type entry struct {
	ID string `json:"id"`
	blob
	External bool   `json:"external,omitempty"` // runners have its data
	Unread   string `json:"unread,omitempty"`   // why its content could not be read
	From     string `json:"from,omitempty"`     // with Unread: the backup whose content it has instead
}

// sum returns the checksum of the values, which does not depend on the file's white space.
func (m *manifest) sum() (string, error) {
	bare := *m
	bare.Checksum = ""
	h := sha256.New()
	err := json.NewEncoder(h).Encode(bare)
	return hex.EncodeToString(h.Sum(nil)), err
}

func (m *manifest) encode() (data []byte, err error) {
	if m.Checksum, err = m.sum(); err != nil {
		return nil, err
	}
	data, err = json.MarshalIndent(m, "", " ")
	return append(data, '\n'), err
}

// errNewer is wrapped by the error about a manifest that a newer build wrote.
var errNewer = errors.New("use a newer holdfast")

func decodeManifest(data []byte) (*manifest, error) {
	m := new(manifest)
	err := json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), m)
	switch {
	case m.Format > format:
		return nil, fmt.Errorf("it has format %d, and this build reads format %d: %w", m.Format, format, errNewer)
	case err != nil:
		return nil, fmt.Errorf("it is damaged: %w", err)
	case m.Format != format:
		return nil, errors.New("it is damaged: it has no format version")
	}
	if sum, err := m.sum(); err != nil || sum != m.Checksum {
		return nil, errors.New("it is damaged or was edited: its checksum is wrong")
	}
	for _, e := range m.Chains {
		if e.SHA256 != "" && !isSHA256(e.SHA256) { // it becomes part of a path
			return nil, fmt.Errorf("it is damaged: chain %s has the SHA-256 %.80q", e.ID, e.SHA256)
		}
	}
	return m, nil
}

func isSHA256(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}

// chain returns the entry of a chain, or nil. m may be nil.
func (m *manifest) chain(id string) *entry {
	if m == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(m.Chains, id, func(e entry, id string) int { return strings.Compare(e.ID, id) })
	if !found {
		return nil
	}
	return &m.Chains[i]
}

// Info describes a backup.
type Info struct {
	ID          string    `json:"id"`
	Time        time.Time `json:"time"`
	ClusterID   string    `json:"cluster_id"`
	ClusterName string    `json:"cluster_name"`
	Revision    uint64    `json:"revision"`
	Chains      int       `json:"chains"`
	Contents    int       `json:"contents"` // chains whose content it has
	Bytes       int64     `json:"bytes"`    // of those contents
	External    int       `json:"external"` // chains whose data is in external runners, and not in the backup
	Unread      []Unread  `json:"unread"`   // the backup is complete if there are none

	Error api.NullString `json:"error"` // why the manifest cannot be read; only ID is set then
}

// Unread is a chain whose content could not be read when a backup was made.
type Unread struct {
	Problem
	From api.NullString `json:"from"` // the earlier backup whose content stands in; null: none
}

// Problem says what is wrong with a chain.
type Problem struct {
	Chain string `json:"chain"`
	Why   string `json:"why"`
}

func (m *manifest) info() Info {
	info := Info{
		ID: m.ID, Time: m.Time, ClusterID: m.ClusterID, ClusterName: m.ClusterName, Revision: m.Revision,
		Chains: len(m.Chains), Unread: []Unread{},
	}
	for _, e := range m.Chains {
		if e.SHA256 != "" {
			info.Contents++
			info.Bytes += e.Size
		}
		if e.External {
			info.External++
		}
		if e.Unread != "" {
			info.Unread = append(info.Unread, Unread{Problem{e.ID, e.Unread}, api.NullString(e.From)})
		}
	}
	return info
}

// namesMax is how many chains an error names.
const namesMax = 10

// some returns the first names, and how many more there are.
func some[T any](all []T, name func(T) string) string {
	var names []string
	for _, one := range all[:min(len(all), namesMax)] {
		names = append(names, name(one))
	}
	if more := len(all) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func (p Problem) name() string { return p.Chain }
