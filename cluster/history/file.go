package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// header precedes the encoded entries of each block in a history file.
type header struct {
	Magic uint32
	Size  uint32 // bytes of the encoded entries
	Sum   uint32 // CRC-32C of the entries
	Span  span
}

const (
	magic       = 0x48464831 // "HFH1"
	fileSuffix  = ".history"
	dataMax     = 1 << 30
	headerBytes = 80 // including the header's own checksum
)

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// file is one of the store's files, open for reading and writing.
type file struct {
	*os.File
	number int // files are numbered in the order of their creation
	size   int64
}

// encode returns the block as it is stored.
func (b *block) encode() ([]byte, error) {
	data, err := fsm.EncodeEntries(b.entries)
	if err != nil {
		return nil, fmt.Errorf("encode history: %w", err)
	}
	return prependHeader(b.span, data), nil
}

func prependHeader(s span, data []byte) []byte {
	out := make([]byte, 0, headerBytes+len(data))
	out, err := binary.Append(out, binary.BigEndian, header{magic, uint32(len(data)), checksum(data), s}) //nolint:gosec // at most dataMax
	if err != nil {
		panic(err) // the header has a fixed size
	}
	out = binary.BigEndian.AppendUint32(out, checksum(out))
	return append(out, data...)
}

var errDamaged = errors.New("damaged history")

// parseHeader reads a header. The returned block has no position yet.
func parseHeader(data []byte) (*block, error) {
	var h header
	if len(data) < headerBytes {
		return nil, errDamaged
	}
	fixed := data[:headerBytes-4]
	if _, err := binary.Decode(fixed, binary.BigEndian, &h); err != nil || h.Magic != magic || h.Size > dataMax ||
		checksum(fixed) != binary.BigEndian.Uint32(data[len(fixed):]) {
		return nil, errDamaged
	}
	return &block{span: h.Span, closed: true, size: int(h.Size), checksum: h.Sum}, nil
}

// readData reads and checks the encoded entries of a written block.
func (b *block) readData() ([]byte, error) {
	data := make([]byte, b.size)
	if _, err := b.file.ReadAt(data, b.fileOffset); err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	if checksum(data) != b.checksum {
		return nil, fmt.Errorf("%w: %s at %d", errDamaged, b.file.Name(), b.fileOffset)
	}
	return data, nil
}

// loadEntries returns the block's entries. To speed up searches, it returns none for a block on disk that
// lacks one of the search words.
func (b *block) loadEntries(words []string) ([]*fsm.Entry, error) {
	if b.file == nil {
		return b.entries, nil
	}
	data, err := b.readData()
	if err != nil || slices.ContainsFunc(words, func(word string) bool { return !bytes.Contains(data, []byte(word)) }) {
		return nil, err
	}
	return fsm.DecodeEntries(data)
}

// write appends a block to the newest file and returns the block as written.
func (s *Store) write(b *block) (*block, error) {
	data, err := b.encode()
	if err != nil {
		return nil, err
	}
	return s.appendToFile(data)
}

// appendToFile appends an encoded block to the newest file, or to a new one if that is full.
func (s *Store) appendToFile(data []byte) (*block, error) {
	if err := s.cfg.Gate("history"); err != nil {
		return nil, err
	}
	n := len(s.files)
	if n == 0 || s.files[n-1].size >= s.cfg.SizeMax/filesAtSizeMax {
		if err := s.newFile(); err != nil {
			return nil, err
		}
	}
	f := s.files[len(s.files)-1]
	if _, err := f.WriteAt(data, f.size); err != nil {
		return nil, errors.Join(err, f.Truncate(f.size)) // what remains is overwritten by the next block
	}
	b, err := parseHeader(data)
	if err != nil {
		return nil, err
	}
	b.file = f
	b.fileOffset = f.size + int64(headerBytes)
	f.size += int64(len(data))
	return b, nil
}

// newFile syncs the newest file and begins another one.
func (s *Store) newFile() error {
	number := 1
	if n := len(s.files); n > 0 {
		if err := s.files[n-1].Sync(); err != nil {
			return err
		}
		number = s.files[n-1].number + 1
	}
	f, err := os.OpenFile(filepath.Join(s.dir, fmt.Sprintf("%08d%s", number, fileSuffix)), os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	s.files = append(s.files, &file{File: f, number: number})
	return datadir.SyncDir(s.dir)
}

// deleteOldestFiles deletes the files with the oldest entries while the total size exceeds the limit.
func (s *Store) deleteOldestFiles() {
	for s.totalBytes() > s.cfg.SizeMax && len(s.files) > 1 {
		s.mu.Lock()
		var oldest *file
		newest := map[*file]uint64{}
		for _, b := range s.blocks {
			if b.file != nil {
				newest[b.file] = max(newest[b.file], b.Until)
			}
		}
		for _, f := range s.files[:len(s.files)-1] {
			if oldest == nil || newest[f] < newest[oldest] {
				oldest = f
			}
		}
		s.blocks = slices.DeleteFunc(slices.Clone(s.blocks), func(b *block) bool { return b.file == oldest })
		s.hasDeletedOldest = true
		s.mu.Unlock()
		s.files = slices.DeleteFunc(s.files, func(f *file) bool { return f == oldest })
		s.logWriteResult(errors.Join(os.Remove(oldest.Name()), oldest.Close()))
	}
}

// totalBytes returns the bytes of all files.
func (s *Store) totalBytes() (sum int64) {
	for _, f := range s.files {
		sum += f.size
	}
	return sum
}

// Open indexes the history files in a directory, and makes the store write there. It truncates a file whose
// end is damaged, as after a crash. Open must be called before the first entry is added.
func (s *Store) Open(dir string) error {
	s.writeLock <- struct{}{}
	defer func() { <-s.writeLock }()
	names, err := filepath.Glob(filepath.Join(dir, "*"+fileSuffix))
	if err != nil {
		return err
	}
	var blocks []*block
	for i, name := range names { // sorted
		number, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(name), fileSuffix))
		if err != nil {
			continue
		}
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		s.files = append(s.files, &file{File: f, number: number})
		found, err := s.scanFile(s.files[len(s.files)-1], i == len(names)-1)
		if err != nil {
			return err
		}
		blocks = append(blocks, found...)
	}
	slices.SortStableFunc(blocks, compareBlocks)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dir, s.blocks = dir, blocks
	if n := len(blocks); n > 0 {
		s.lastIndex = blocks[n-1].Until
	}
	return nil
}

// compareBlocks orders blocks by log index.
func compareBlocks(a, b *block) int {
	return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.After, b.After))
}

// scanFile reads the block headers of a file. In the newest file it also verifies the entries' checksums,
// because only that file can have blocks that were never synced.
func (s *Store) scanFile(f *file, newest bool) (blocks []*block, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	head := make([]byte, headerBytes)
	for f.size < info.Size() {
		if _, err := f.ReadAt(head, f.size); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		b, err := parseHeader(head)
		if err == nil {
			b.file = f
			b.fileOffset = f.size + int64(headerBytes)
			if b.fileOffset+int64(b.size) > info.Size() {
				err = errDamaged
			} else if newest {
				_, err = b.readData()
			}
		}
		if err != nil {
			s.cfg.Logger.Warn("cut off the damaged end of a history file", "file", f.Name(), "bytes", info.Size()-f.size, "error", err)
			return blocks, f.Truncate(f.size)
		}
		blocks = append(blocks, b)
		f.size = b.fileOffset + int64(b.size)
	}
	return blocks, nil
}

// errWriteHangs says that the disk has not answered within writeTimeout.
var errWriteHangs = errors.New("a write hangs; the files stay open until it ends")

// Close closes the files. If a write hangs, they stay open until it ends.
func (s *Store) Close() error {
	failed := make(chan error, 1)
	if !s.withWriteLock(func() {
		var errs []error
		for _, f := range s.files {
			errs = append(errs, f.Close())
		}
		s.dir, s.files = "", nil
		failed <- errors.Join(errs...)
	}) {
		return errWriteHangs
	}
	return <-failed
}
