package history

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// Missed returns a channel that receives when there may be a new gap.
func (s *Store) Missed() <-chan struct{} { return s.gapFound }

// Block returns the encoded block that contains the given log index, or nil.
func (s *Store) Block(index uint64) ([]byte, error) {
	s.mu.Lock()
	i := slices.IndexFunc(s.blocks, func(b *block) bool { return b.After < index && index <= b.Until })
	if i < 0 {
		s.mu.Unlock()
		return nil, nil
	}
	found := s.blocks[i] // read it first: closeLastBlock may drop it from the list
	if i == len(s.blocks)-1 {
		s.closeLastBlock() // the block must not change, because the caller fetches it in parts
	}
	b := *found
	s.mu.Unlock()
	if b.file == nil {
		return b.encode()
	}
	data, err := b.readData()
	if err != nil {
		return nil, err
	}
	return prependHeader(b.span, data), nil
}

// Fill fetches missing blocks, the newest first, as long as there is room. fetch returns the
// block of another node with the entry of that index, or nil if no node has it. Fill
// reports whether no gap is left that another node could fill later.
func (s *Store) Fill(ctx context.Context, fetch func(ctx context.Context, index uint64) []byte) bool {
	complete := true
	for _, gap := range s.gaps() {
		for index := gap.Until; index > gap.After && ctx.Err() == nil; {
			data := fetch(ctx, index)
			if data == nil {
				complete = false
				break
			}
			b, err := s.insertFetched(data, index)
			if err != nil {
				s.cfg.Logger.Warn("cannot add missing history from another node", "error", err)
				complete = false
				break
			}
			if b == nil {
				return true // no room for older entries
			}
			index = b.After
		}
	}
	return complete
}

// gaps returns the gaps that other nodes could fill, newest first.
func (s *Store) gaps() []fsm.Gap {
	var all []fsm.Gap
	s.Walk(fsm.Walk{
		Kind: 1 << 63, // no entries
		Gap: func(g fsm.Gap) bool {
			if !g.LineageChanged {
				all = append(all, g)
			}
			return true
		},
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(all); n > 0 && s.hasDeletedOldest && all[n-1].After == 0 {
		all = all[:n-1] // skip the oldest gap: its blocks were deleted to make room
	}
	return all
}

// Stats returns the bytes on disk, the time of the oldest entry (zero without entries), and the number of
// gaps that other nodes could fill.
func (s *Store) Stats() (bytes int64, began time.Time, gaps int) {
	s.mu.Lock()
	for _, b := range s.blocks {
		if b.file != nil {
			bytes += int64(headerBytes + b.size)
		}
		if at := time.UnixMilli(b.First); b.First > 0 && (began.IsZero() || at.Before(began)) {
			began = at
		}
	}
	s.mu.Unlock()
	return bytes, began, len(s.gaps())
}

// insertFetched validates and stores a block fetched from another node. The block must contain the given
// log index. It returns nil if there is no room.
func (s *Store) insertFetched(data []byte, index uint64) (*block, error) {
	b, err := parseHeader(data)
	if err != nil || len(data) != headerBytes+b.size || b.After >= index || index > b.Until {
		return nil, fmt.Errorf("%w: the answer is not the block of entry %d", errDamaged, index)
	}
	if _, err := fsm.DecodeEntries(data[headerBytes:]); err != nil {
		return nil, err
	}
	var added *block
	if !s.withWriteLock(func() { added, err = s.insertBlock(data) }) {
		return nil, errWriteHangs
	}
	return added, err
}

// insertBlock writes a block that another node sent. It returns nil if there is no room.
func (s *Store) insertBlock(data []byte) (*block, error) {
	if s.dir == "" || s.totalBytes()+int64(len(data)) > s.cfg.SizeMax {
		return nil, nil
	}
	b, err := s.appendToFile(data)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLastBlock() // the fetched block may sort after the open one, and only the last block may be open
	at, _ := slices.BinarySearchFunc(s.blocks, b, compareBlocks)
	s.blocks = slices.Insert(slices.Clone(s.blocks), at, b)
	return b, nil
}
