package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Each stored value is followed by a mark and a CRC-32C. bolt only has checksums for its
// two meta pages, so without this, a flipped bit in an entry would be applied, on this
// node alone.
const (
	sealMark  = "\x00h"
	sealBytes = len(sealMark) + 4
)

var errSeal = errors.New("the checksum does not match the content")

func seal(value []byte, sum uint32) []byte {
	sealed := append(bytes.Clone(value), sealMark...)
	return binary.BigEndian.AppendUint32(sealed, sum)
}

// unseal verifies the checksum at the end of a stored value, and returns the value without it. sum computes the
// expected checksum.
func unseal(stored []byte, sum func(value []byte) uint32) ([]byte, error) {
	at := len(stored) - sealBytes
	if at < 0 || string(stored[at:at+len(sealMark)]) != sealMark {
		return nil, errors.New("no checksum")
	}
	if binary.BigEndian.Uint32(stored[at+len(sealMark):]) != sum(stored[:at]) {
		return nil, errSeal
	}
	return stored[:at:at], nil
}

// sumOf returns the checksum of a stable value and its key.
func sumOf(key, value []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(key, table), table, value)
}

// sumOfEntry returns the checksum of an entry with the given extensions.
func sumOfEntry(entry *raft.Log, extensions []byte) uint32 {
	head := binary.BigEndian.AppendUint64(nil, entry.Index)
	head = binary.BigEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	return crc32.Update(sumOf(head, extensions), crc32.MakeTable(crc32.Castagnoli), entry.Data)
}

// sealEntries returns copies with the checksum appended to their extensions.
func sealEntries(entries []*raft.Log) []*raft.Log {
	copies := make([]raft.Log, len(entries))
	sealed := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		copies[i] = *entry
		copies[i].Extensions = seal(entry.Extensions, sumOfEntry(entry, entry.Extensions))
		sealed[i] = &copies[i]
	}
	return sealed
}

// unsealEntry checks an entry and removes its checksum.
func unsealEntry(index uint64, entry *raft.Log) error {
	extensions, err := unseal(entry.Extensions, func(value []byte) uint32 { return sumOfEntry(entry, value) })
	if err != nil {
		return err
	}
	if entry.Index != index {
		return errors.New("it has the index of another entry")
	}
	if len(extensions) == 0 {
		extensions = nil
	}
	entry.Extensions = extensions
	return nil
}
