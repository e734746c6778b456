package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// The format of WAL, as in PostgreSQL's xlog_internal.h and xlogrecord.h. Numbers have the machine's byte order.
const (
	pageFlagsAt     = 2
	pageAddressAt   = 8
	pageRemainderAt = 16 // the bytes that are left of a record from the page before
	pageHeaderLen   = 20 // before its padding
	longHeaderExtra = 16 // on the first page of a segment

	pageContinues  = 1 // it begins with the rest of a record
	pageOverwrites = 8 // it begins anew, because a crash has cut that record off

	recordPreviousAt = 8
	recordKindAt     = 16
	recordManagerAt  = 17
	recordSumAt      = 20
	recordHeaderLen  = 24

	kindMask   = 0xF0
	kindSwitch = 0x40 // with manager 0: the rest of the segment is unused
)

var (
	errEndOfWAL    = errors.New("no valid record follows")
	errOverwritten = errors.New("the record was cut off")
)

// walEnd is the end of a valid record.
type walEnd struct {
	lsn      uint64
	previous uint64 // where that record begins; 0 = unknown
	timeline uint64 // of the file in which it ends
}

// walReader finds the end of the WAL in a data directory, by the checks with which a standby stops its replay.
// pg_waldump cannot do that: it follows no switch of timelines, and prints where records begin.
type walReader struct {
	dir                           string
	timelines                     []timeline
	segmentLen, pageLen, multiple uint64 // records begin at a multiple of the last

	at      uint64 // the next LSN to read
	file    *os.File
	segment uint64 // the number of that file
	on      uint64 // its timeline
	page    []byte
	loaded  uint64 // the LSN at which page ends; 0 = none is loaded
}

// newWALReader takes the timelines from the oldest to the newest.
func (s *server) newWALReader(ctx context.Context, timelines []timeline) (*walReader, error) {
	control, err := s.control(ctx)
	if err != nil {
		return nil, err
	}
	r := &walReader{dir: filepath.Join(s.data, "pg_wal"), timelines: timelines}
	r.segmentLen, _ = strconv.ParseUint(control["Bytes per WAL segment"], 10, 64)
	r.pageLen, _ = strconv.ParseUint(control["WAL block size"], 10, 64)
	r.multiple, _ = strconv.ParseUint(control["Maximum data alignment"], 10, 64)
	if r.segmentLen == 0 || r.pageLen == 0 || r.multiple == 0 {
		return nil, fmt.Errorf("the control file in %s does not tell the format of the WAL", s.data)
	}
	r.page = make([]byte, r.pageLen)
	return r, nil
}

// end reads on from the end of a record, and returns that of the last valid one. After an error, as when a file
// cannot be read, it returns how far it has come.
func (r *walReader) end(ctx context.Context, last walEnd) (walEnd, error) {
	defer r.close()
	r.at = last.lsn
	for ctx.Err() == nil {
		next, err := r.record(last.previous)
		switch {
		case err == nil:
			last = next
		case errors.Is(err, errEndOfWAL):
			return last, nil
		case !errors.Is(err, errOverwritten):
			return last, err
		}
	}
	return last, ctx.Err()
}

// neededFor returns the LSN up to which the WAL must be there to tell whether the record at an LSN is valid. If less
// has arrived, the record may only be unfinished.
func (r *walReader) neededFor(lsn uint64) (uint64, error) {
	defer r.close()
	r.at = lsn
	next, err := r.record(0)
	switch {
	case err == nil:
		return next.lsn, nil
	case errors.Is(err, errEndOfWAL), errors.Is(err, errOverwritten):
		return r.at + roundUp(pageHeaderLen, r.multiple) + longHeaderExtra + recordHeaderLen, nil
	}
	return 0, err
}

// record reads the record that follows the one at an LSN.
func (r *walReader) record(previous uint64) (walEnd, error) {
	if err := r.load(); err != nil {
		return walEnd{}, err
	}
	if r.at%r.pageLen == 0 {
		if r.flags()&pageContinues != 0 {
			return walEnd{}, errEndOfWAL
		}
		r.skipHeader()
	}
	begin := r.at
	length := uint64(binary.NativeEndian.Uint32(r.page[r.at%r.pageLen:])) // it is never split
	if length < recordHeaderLen {
		return walEnd{}, errEndOfWAL
	}
	header := make([]byte, 0, recordHeaderLen)
	table := crc32.MakeTable(crc32.Castagnoli)
	var sum uint32
	for left := length; left > 0; {
		part, err := r.take(left)
		if err != nil {
			return walEnd{}, err
		}
		left -= uint64(len(part))
		inHeader := min(recordHeaderLen-len(header), len(part))
		header = append(header, part[:inHeader]...)
		sum = crc32.Update(sum, table, part[inHeader:])
	}
	sum = crc32.Update(sum, table, header[:recordSumAt])
	follows := previous == 0 || binary.NativeEndian.Uint64(header[recordPreviousAt:]) == previous
	if !follows || sum != binary.NativeEndian.Uint32(header[recordSumAt:]) {
		return walEnd{}, errEndOfWAL
	}
	r.at = roundUp(r.at, r.multiple)
	if header[recordManagerAt] == 0 && header[recordKindAt]&kindMask == kindSwitch {
		r.at = roundUp(r.at, r.segmentLen)
	}
	return walEnd{lsn: r.at, previous: begin, timeline: r.on}, nil
}

// take returns what one page has of the bytes that are left of a record.
func (r *walReader) take(left uint64) ([]byte, error) {
	if r.at%r.pageLen == 0 {
		if err := r.load(); err != nil {
			return nil, err
		}
		if r.flags()&pageOverwrites != 0 {
			return nil, errOverwritten
		}
		if r.flags()&pageContinues == 0 || uint64(binary.NativeEndian.Uint32(r.page[pageRemainderAt:])) != left {
			return nil, errEndOfWAL
		}
		r.skipHeader()
	}
	from := r.at % r.pageLen
	count := min(left, r.pageLen-from)
	r.at += count
	return r.page[from : from+count], nil
}

func (r *walReader) flags() uint16 { return binary.NativeEndian.Uint16(r.page[pageFlagsAt:]) }

func (r *walReader) skipHeader() {
	if r.at%r.segmentLen == 0 {
		r.at += longHeaderExtra
	}
	r.at += roundUp(pageHeaderLen, r.multiple)
}

// load reads the page that has the next LSN. One of a recycled file has an older address.
func (r *walReader) load() error {
	address := r.at - r.at%r.pageLen
	if r.loaded == address+r.pageLen {
		return nil
	}
	if err := r.open(address / r.segmentLen); err != nil {
		return err
	}
	_, err := r.file.ReadAt(r.page, int64(address%r.segmentLen))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err != nil || binary.NativeEndian.Uint64(r.page[pageAddressAt:]) != address {
		return errEndOfWAL
	}
	r.loaded = address + r.pageLen
	return nil
}

// open opens a segment on the newest timeline that has it. Like a standby, it never returns to an older one.
func (r *walReader) open(segment uint64) error {
	if r.file != nil && r.segment == segment {
		return nil
	}
	r.close()
	for _, t := range slices.Backward(r.timelines) {
		if t.id < r.on || segment < t.begin/r.segmentLen {
			continue
		}
		file, err := os.Open(r.path(t.id, segment))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		r.file = file
		r.segment = segment
		r.on = t.id
		return nil
	}
	return errEndOfWAL
}

func (r *walReader) path(timeline, segment uint64) string {
	perName := (1 << 32) / r.segmentLen
	return filepath.Join(r.dir, fmt.Sprintf("%08X%08X%08X", timeline, segment/perName, segment%perName))
}

func (r *walReader) close() {
	if r.file != nil {
		r.file.Close()
		r.file = nil
	}
}

func roundUp(n, multiple uint64) uint64 { return (n + multiple - 1) / multiple * multiple }
