// Package origin records which cluster made each copy in a content directory (docs/internals/rules.md#s38).
// Only copies of one origin have epochs and versions that can be compared. The package does no I/O: the
// built-in store writes a [Record] to a file, and the simulations keep one in memory.
package origin

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Record says who made the copies of a directory.
type Record struct {
	// Cluster is the origin of every copy except the foreign ones. "" = the node had not joined a cluster yet.
	Cluster string `json:"cluster"`
	// Foreign may name copies that have been removed since.
	Foreign []Foreign `json:"foreign,omitempty"`
}

// Name identifies a copy.
type Name struct {
	Chain  placement.ChainID `json:"chain"`
	Epoch  placement.Epoch   `json:"epoch"`
	SHA256 string            `json:"sha256"`
}

// Foreign is a copy of another origin than the directory's.
type Foreign struct {
	Name
	Cluster string `json:"cluster,omitempty"` // "" = not known
}

// Origins returns the origin of each foreign copy.
func (r Record) Origins() map[Name]string {
	origins := make(map[Name]string, len(r.Foreign))
	for _, f := range r.Foreign {
		origins[f.Name] = f.Cluster
	}
	return origins
}

// Join returns the record for a directory with the copies held, whose node has joined a cluster of the origin
// ids[0]. The other ids are earlier ones that this cluster continues. A foreign copy counts as the cluster's own
// again if its origin is back, as after the restore of a snapshot.
func (r Record) Join(ids []string, held []Name) Record {
	next := Record{Cluster: ids[0]}
	origins := r.Origins()
	continues := slices.Contains(ids, r.Cluster)
	for _, name := range held {
		made, foreign := origins[name]
		switch {
		case foreign && made != next.Cluster:
			next.Foreign = append(next.Foreign, Foreign{name, made})
		case !foreign && !continues:
			next.Foreign = append(next.Foreign, Foreign{name, r.Cluster})
		}
	}
	return next
}
