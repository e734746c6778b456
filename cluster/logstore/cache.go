package logstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Limits of the recent entries that are kept in memory. raft's own cache counts only entries, which may
// have 512 KiB each.
const (
	cacheMaxEntries = 512
	cacheMaxBytes   = 16 << 20
)

// entryCache has the last entries that were stored, without gaps.
type entryCache struct {
	mu      sync.RWMutex
	entries []*raft.Log
	bytes   int
}

// get copies the entry with that index, and reports whether the cache has it.
func (c *entryCache) get(index uint64, to *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if len(c.entries) == 0 || index < c.entries[0].Index || index-c.entries[0].Index >= uint64(len(c.entries)) {
		return false
	}
	*to = *c.entries[index-c.entries[0].Index]
	return true
}

// add adds entries that are on disk.
func (c *entryCache) add(entries []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if n := len(c.entries); n > 0 && c.entries[n-1].Index+1 != e.Index {
			c.entries, c.bytes = nil, 0
		}
		c.entries, c.bytes = append(c.entries, e), c.bytes+len(e.Data)
	}
	for len(c.entries) > cacheMaxEntries || c.bytes > cacheMaxBytes {
		c.bytes -= len(c.entries[0].Data)
		c.entries[0], c.entries = nil, c.entries[1:]
	}
}

func (c *entryCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.bytes = nil, 0
}
