package logstore

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/sys/boltcheck"
)

// Buckets of raft-boltdb.
const (
	logBucket    = "logs"
	stableBucket = "conf"
)

// checkFile validates the log file, and returns the index at which its last gapless run of entries starts. The
// log may have a gap where a snapshot was installed.
func checkFile(path string) (continuousFrom uint64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, nil //nolint:nilerr // the file is new, or bolt reports the error
	}
	defer file.Close()
	decoder := codec.NewDecoderBytes(nil, &codec.MsgpackHandle{})
	var last uint64
	err = boltcheck.Walk(file, []string{stableBucket, logBucket}, func(bucket string, key, value []byte) error {
		if bucket == stableBucket {
			_, err := stripChecksum(value, func(value []byte) uint32 { return checksumOf(key, value) })
			return err
		}
		index, err := checkEntry(decoder, key, value)
		if continuousFrom == 0 || index != last+1 {
			continuousFrom = index
		}
		last = index
		return err
	})
	return continuousFrom, err
}

// checkEntry decodes an entry as raft-boltdb stores it and returns its index. raft-boltdb
// itself would trust a damaged length and might allocate gigabytes.
func checkEntry(decoder *codec.Decoder, key, value []byte) (index uint64, err error) {
	if len(key) != 8 {
		return 0, fmt.Errorf("%x is not the index of an entry", key)
	}
	index = binary.BigEndian.Uint64(key)
	var entry raft.Log
	decoder.ResetBytes(value)
	if err = decoder.Decode(&entry); err == nil {
		err = stripEntryChecksum(index, &entry)
	}
	if err != nil {
		return 0, fmt.Errorf("entry %d: %w", index, err)
	}
	return index, nil
}
