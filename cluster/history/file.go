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

// A file consists of blocks: a header, and the encoded entries.
type header struct {
	Magic uint32
	Size  uint32 // of the entries
	Sum   uint32 // CRC-32C of the entries
	Span  span
}

const (
	magic       = 0x48464831 // "HFH1"
	fileSuffix  = ".history"
	dataMax     = 1 << 30
	headerBytes = 80 // with its own checksum
)

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// file is one of the store's files, open for reading and writing.
type file struct {
	*os.File
	number int // in the order of their creation
	size   int64
}

// encode returns the block as it is stored.
func (b *block) encode() ([]byte, error) {
	data, err := fsm.EncodeEntries(b.entries)
	if err != nil {
		return nil, fmt.Errorf("encode history: %w", err)
	}
	return frame(b.span, data), nil
}

func frame(s span, data []byte) []byte {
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
	return &block{span: h.Span, sealed: true, size: int(h.Size), sum: h.Sum}, nil
}

// data reads and checks the encoded entries of a written block.
func (b *block) data() ([]byte, error) {
	data := make([]byte, b.size)
	if _, err := b.file.ReadAt(data, b.at); err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	if checksum(data) != b.sum {
		return nil, fmt.Errorf("%w: %s at %d", errDamaged, b.file.Name(), b.at)
	}
	return data, nil
}

// load returns the entries, or none if the block does not contain all words.
func (b *block) load(words []string) ([]*fsm.Entry, error) {
	if b.file == nil {
		return b.entries, nil
	}
	data, err := b.data()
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
	return s.append(data)
}

// append appends an encoded block to the newest file, or to a new one if that is full.
func (s *Store) append(data []byte) (*block, error) {
	if err := s.cfg.Gate("history"); err != nil {
		return nil, err
	}
	n := len(s.files)
	if n == 0 || s.files[n-1].size >= s.cfg.SizeMax/filesPerSize {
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
	b.file, b.at = f, f.size+int64(headerBytes)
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
	for s.size() > s.cfg.SizeMax && len(s.files) > 1 {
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
		s.full = true
		s.mu.Unlock()
		s.files = slices.DeleteFunc(s.files, func(f *file) bool { return f == oldest })
		s.logWriteResult(errors.Join(os.Remove(oldest.Name()), oldest.Close()))
	}
}

// size returns the bytes of all files.
func (s *Store) size() (sum int64) {
	for _, f := range s.files {
		sum += f.size
	}
	return sum
}

// Open reads which blocks the directory has, and lets the store write there. A damaged end,
// which a crash leaves, is cut off. It must be called before the first entry is added.
func (s *Store) Open(dir string) error {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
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
		found, err := s.scan(s.files[len(s.files)-1], i == len(names)-1)
		if err != nil {
			return err
		}
		blocks = append(blocks, found...)
	}
	slices.SortStableFunc(blocks, compare)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dir, s.blocks = dir, blocks
	if n := len(blocks); n > 0 {
		s.until = blocks[n-1].Until
	}
	return nil
}

// compare orders blocks by log index.
func compare(a, b *block) int {
	return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.After, b.After))
}

// scan reads the headers of a file. Only the newest file can have blocks that were not
// synced; of that one it also checks the entries.
func (s *Store) scan(f *file, newest bool) (blocks []*block, err error) {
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
			b.file, b.at = f, f.size+int64(headerBytes)
			if b.at+int64(b.size) > info.Size() {
				err = errDamaged
			} else if newest {
				_, err = b.data()
			}
		}
		if err != nil {
			s.cfg.Logger.Warn("cut off the damaged end of a history file", "file", f.Name(), "bytes", info.Size()-f.size, "error", err)
			return blocks, f.Truncate(f.size)
		}
		blocks = append(blocks, b)
		f.size = b.at + int64(b.size)
	}
	return blocks, nil
}

// errHangs says that the disk has not answered within writeTimeout.
var errHangs = errors.New("a write hangs; the files stay open until it ends")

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
		return errHangs
	}
	return <-failed
}
