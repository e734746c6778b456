package filestore

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/origin"
)

const originName = "origin"

// originState records which copies in the directory were not made by the node's cluster. That is in a
// separate file, because older builds refuse a record with an unknown field. It has a line of JSON and a line
// with its hash, like a record.
type originState struct {
	mu      sync.Mutex // held while the file is written
	path    string
	file    originFile
	foreign map[origin.Name]string // file.Origins()
}

// The file stores these types as JSON.
type (
	originFile  = origin.Record
	foreignCopy = origin.Foreign
)

func (r record) name() origin.Name {
	return origin.Name{Chain: r.Chain, Epoch: r.Epoch, SHA256: r.SHA256}
}

var errNoCluster = errors.New("the node has not joined a cluster yet, so it is unknown which copies are foreign")

// openOrigin reads the file, after scan, or creates it. A directory without one is from an
// older build: its copies belong to the cluster of the data directory, or to none if the
// data directory is new. The file must be on disk before the node joins a cluster.
func (s *Store) openOrigin() error {
	o := &s.origin
	o.path = filepath.Join(s.dir, originName)
	b, err := os.ReadFile(o.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if s.cfg.Cluster == nil {
			return nil
		}
		first := originFile{}
		if ids := s.cfg.Cluster(); len(ids) > 0 {
			first.Cluster = ids[0]
		}
		return o.write(first)
	case err != nil:
		return err
	}
	line, sum, _ := strings.Cut(string(b), "\n")
	if sum != sumOf([]byte(line))+"\n" || json.Unmarshal([]byte(line), &o.file) != nil {
		// It is unknown who made the copies, so all are foreign. Those that the state lists
		// are adopted; the others stay until an operator decides.
		s.setAside(o.path, "its hash is wrong")
		return o.write(originFile{})
	}
	o.foreign = o.file.Origins()
	s.markForeign(o.file.Foreign)
	for _, r := range s.all() {
		if err := s.dropAdopted(r); err != nil {
			return err
		}
	}
	return nil
}

// write replaces the file. The caller holds o.mu, unless the store is being opened.
func (o *originState) write(f originFile) error {
	line, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := writeDurably(o.path, fmt.Appendf(nil, "%s\n%s\n", line, sumOf(line))); err != nil {
		return fmt.Errorf("record which cluster made the copies: %w", noSpace(err))
	}
	o.file = f
	o.foreign = f.Origins()
	return nil
}

// updateOrigin marks the copies as foreign whose origin is not that of the node's cluster, and unmarks the
// others. It must be called before the first copy is listed or made in a new
// cluster.
func (s *Store) updateOrigin() error {
	if s.cfg.Cluster == nil {
		return nil
	}
	ids := s.cfg.Cluster()
	if len(ids) == 0 {
		return errNoCluster
	}
	o := &s.origin
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.file.Cluster == ids[0] {
		return nil
	}
	var held []origin.Name
	for _, r := range s.all() {
		held = append(held, r.name())
	}
	was := o.file.Foreign
	next := o.file.Join(ids, held)
	if err := o.write(next); err != nil {
		return err
	}
	if n := len(next.Foreign); n > 0 {
		s.log.Warn("found copies that another cluster made; they are kept until a chain adopts them or an operator purges them", "copies", n)
	}
	s.markForeign(slices.Concat(was, next.Foreign))
	return nil
}

// markForeign makes the index say of some copies what the file says. The caller holds the file's mutex, unless
// the store is being opened.
func (s *Store) markForeign(names []foreignCopy) {
	for _, f := range names {
		if r, here := s.find(key{f.Chain, f.Epoch, f.SHA256}); here {
			r.origin, r.foreign = s.origin.foreign[f.Name]
			s.set(r)
		}
	}
}

// unmarkForeign removes from the file a record that this cluster is about to write.
func (s *Store) unmarkForeign(r record) error {
	o := &s.origin
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, listed := o.foreign[r.name()]; !listed {
		return nil
	}
	rest := slices.DeleteFunc(slices.Clone(o.file.Foreign), func(f foreignCopy) bool { return f.Name == r.name() })
	return o.write(originFile{Cluster: o.file.Cluster, Foreign: rest})
}

// dropAdopted removes the foreign records of the content of r, once the cluster has
// assigned that content to this node. An upload is not assigned yet. The caller holds the
// chain's semaphore, unless the store is being opened.
func (s *Store) dropAdopted(r record) error {
	if r.foreign || r.Staged {
		return nil
	}
	for _, old := range s.of(r.Chain) {
		if !old.foreign || old.SHA256 != r.SHA256 {
			continue
		}
		if err := s.removeRecord(old); err != nil {
			return err
		}
	}
	return nil
}
