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
	checksumMarker       = "\x00h"
	checksumTrailerBytes = len(checksumMarker) + 4
)

var errChecksum = errors.New("the checksum does not match the content")

func appendChecksum(value []byte, sum uint32) []byte {
	sealed := append(bytes.Clone(value), checksumMarker...)
	return binary.BigEndian.AppendUint32(sealed, sum)
}

// stripChecksum verifies the checksum at the end of a stored value, and returns the value without it. sum computes the
// expected checksum.
func stripChecksum(stored []byte, sum func(value []byte) uint32) ([]byte, error) {
	at := len(stored) - checksumTrailerBytes
	if at < 0 || string(stored[at:at+len(checksumMarker)]) != checksumMarker {
		return nil, errors.New("no checksum")
	}
	if binary.BigEndian.Uint32(stored[at+len(checksumMarker):]) != sum(stored[:at]) {
		return nil, errChecksum
	}
	return stored[:at:at], nil
}

// checksumOf returns the checksum of a stable value and its key.
func checksumOf(key, value []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(key, table), table, value)
}

// entryChecksum returns the checksum of an entry with the given extensions.
func entryChecksum(entry *raft.Log, extensions []byte) uint32 {
	head := binary.BigEndian.AppendUint64(nil, entry.Index)
	head = binary.BigEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	return crc32.Update(checksumOf(head, extensions), crc32.MakeTable(crc32.Castagnoli), entry.Data)
}

// addEntryChecksums returns copies with the checksum appended to their extensions.
func addEntryChecksums(entries []*raft.Log) []*raft.Log {
	copies := make([]raft.Log, len(entries))
	sealed := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		copies[i] = *entry
		copies[i].Extensions = appendChecksum(entry.Extensions, entryChecksum(entry, entry.Extensions))
		sealed[i] = &copies[i]
	}
	return sealed
}

// stripEntryChecksum checks an entry and removes its checksum.
func stripEntryChecksum(index uint64, entry *raft.Log) error {
	extensions, err := stripChecksum(entry.Extensions, func(value []byte) uint32 { return entryChecksum(entry, value) })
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
