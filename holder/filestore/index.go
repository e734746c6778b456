package filestore

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// all returns every record, sorted by chain, epoch and hash.
func (s *Store) all() []record {
	s.mu.Lock()
	var list []record
	for _, records := range s.records {
		list = append(list, records...)
	}
	s.mu.Unlock()
	slices.SortFunc(list, func(a, b record) int {
		return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.SHA256, b.SHA256))
	})
	return list
}

// of returns the records of one chain.
func (s *Store) of(chain placement.ChainID) []record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.records[chain])
}

func (s *Store) find(k key) (record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.records[k.chain], func(r record) bool { return r.key() == k })
	if i < 0 {
		return record{}, false
	}
	return s.records[k.chain][i], true
}

// set adds r, or replaces the record with the same key.
func (s *Store) set(r record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.DeleteFunc(slices.Clone(s.records[r.Chain]), func(old record) bool { return old.key() == r.key() })
	s.records[r.Chain] = append(list, r)
}

func (s *Store) remove(k key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tickets, k)
	delete(s.challenges, k)
	list := slices.DeleteFunc(slices.Clone(s.records[k.chain]), func(old record) bool { return old.key() == k })
	if s.records[k.chain] = list; len(list) == 0 {
		delete(s.records, k.chain)
	}
}

// referrer returns a record that refers to the content.
func (s *Store) referrer(b blobName) (record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.records[b.chain] {
		if r.SHA256 == b.sha {
			return r, true
		}
	}
	return record{}, false
}

// isReferenced reports whether a record refers to the content.
func (s *Store) isReferenced(b blobName) bool {
	_, ok := s.referrer(b)
	return ok
}

// addWriter keeps files in the chain's directory from being removed until done is called.
func (s *Store) addWriter(chain placement.ChainID) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writers[chain]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.writers[chain]--; s.writers[chain] == 0 {
			delete(s.writers, chain)
		}
	}
}

func (s *Store) hasWriters(chain placement.ChainID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writers[chain] > 0
}
