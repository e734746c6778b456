package logstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

// The cache has the last entries within both limits, and none from before a gap or an overwritten entry.
func TestCacheIsBounded(t *testing.T) {
	large := make([]byte, cacheMaxBytes/4)
	for _, c := range []struct {
		indexes     []uint64
		data        []byte
		first, last uint64
	}{
		{[]uint64{1, 2, 3, 4, 5, 6}, large, 3, 6},
		{[]uint64{1, 2, 5, 6}, nil, 5, 6},
		{[]uint64{1, 2, 3, 2}, nil, 2, 2},
	} {
		var cache entryCache
		for _, index := range c.indexes {
			cache.add([]*raft.Log{{Index: index, Data: c.data}})
		}
		for index := range uint64(8) {
			var got raft.Log
			if has := cache.get(index, &got); has != (c.first <= index && index <= c.last) || has && got.Index != index {
				t.Errorf("after %v: entry %d is %d, %t", c.indexes, index, got.Index, has)
			}
		}
	}
}
