package gossip

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// Role says what a node does in the cluster.
type Role uint8

// The roles.
const (
	Server Role = 1 // takes part in raft and holds chains
	Client Role = 2 // neither takes part in raft nor holds chains
)

// Meta is the metadata that a node announces. It must fit into 512 bytes, so each text
// has a limit.
type Meta struct {
	ClusterID  string // empty if the node is in no cluster; only its hash is sent
	Instance   string // instance of the data directory, at most 64 bytes
	Node       string // advertised address of the node port, at most 255 bytes
	HTTP       string // advertised HTTP address, at most 200 bytes
	Role       Role
	FeatureMin uint16 // lowest feature level that this build can run (docs/internals/rules.md#s19)
	FeatureMax uint16 // highest feature level that this build can run
}

// ClusterHash is the hash of a cluster id, or zero for none.
type ClusterHash [8]byte

// HashCluster returns the hash of a cluster id.
func HashCluster(id string) ClusterHash {
	if id == "" {
		return ClusterHash{}
	}
	sum := sha256.Sum256([]byte(id))
	return ClusterHash(sum[:8])
}

const (
	metaVersion      = 1
	instanceBytesMax = 64
	nodeAddressMax   = 255
	httpAddressMax   = 200
	metaFixedLen     = 1 + 8 + 1 + 2 + 2
)

// encode returns version, cluster hash, role, feature levels, and three texts, each
// preceded by its length. A later version may only append fields.
func (m Meta) encode() ([]byte, error) {
	hash := HashCluster(m.ClusterID)
	b := append([]byte{metaVersion}, hash[:]...)
	b = append(b, byte(m.Role))
	b = binary.BigEndian.AppendUint16(b, m.FeatureMin)
	b = binary.BigEndian.AppendUint16(b, m.FeatureMax)
	for _, field := range []struct {
		name, text string
		limit      int
	}{
		{"instance", m.Instance, instanceBytesMax},
		{"node address", m.Node, nodeAddressMax},
		{"HTTP address", m.HTTP, httpAddressMax},
	} {
		if len(field.text) > field.limit {
			return nil, fmt.Errorf("gossip: %s %q is longer than %d bytes", field.name, field.text, field.limit)
		}
		b = append(b, byte(len(field.text)))
		b = append(b, field.text...)
	}
	if len(b) > memberlist.MetaMaxSize { // memberlist would panic
		return nil, fmt.Errorf("gossip: node metadata has %d bytes, at most %d fit: use shorter addresses", len(b), memberlist.MetaMaxSize)
	}
	return b, nil
}

var errInvalidMeta = errors.New("gossip: invalid node metadata")

// decodeMeta decodes the output of encode, including that of later versions. It returns
// the hash of the cluster id; ClusterID stays empty.
func decodeMeta(b []byte) (m Meta, hash ClusterHash, err error) {
	if len(b) < metaFixedLen || b[0] < metaVersion {
		return Meta{}, ClusterHash{}, errInvalidMeta
	}
	hash = ClusterHash(b[1:9])
	m.Role = Role(b[9])
	m.FeatureMin = binary.BigEndian.Uint16(b[10:])
	m.FeatureMax = binary.BigEndian.Uint16(b[12:])
	b = b[metaFixedLen:]
	for _, text := range []*string{&m.Instance, &m.Node, &m.HTTP} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return Meta{}, ClusterHash{}, errInvalidMeta
		}
		*text = string(b[1 : 1+int(b[0])])
		b = b[1+int(b[0]):]
	}
	return m, hash, nil
}
