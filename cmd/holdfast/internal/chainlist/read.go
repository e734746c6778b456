package chainlist

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
)

// chunkBytes is how much is read at once, and so at most how much is read beyond a limit.
const chunkBytes = 64 << 10

var (
	errTooLarge = fmt.Errorf("a list may have at most %d MiB: split it", limits.ListBytes>>20)
	errNotText  = errors.New("the text has a null character")
)

// readAll reads in, and stops as soon as it is beyond a limit. After a null character it stops without
// an error, because the caller can say better what kind of file that is.
func readAll(in io.Reader, m *meter) ([]byte, error) {
	size := sizeOf(in)
	if size > limits.ListBytes {
		return nil, errTooLarge
	}
	// Chunks are joined only at the end, so a text that is refused is never copied. A regular file fits
	// the first one.
	var full [][]byte
	chunk := make([]byte, 0, size+chunkBytes)
	for {
		if len(chunk) == cap(chunk) {
			full = append(full, chunk)
			chunk = make([]byte, 0, chunkBytes)
		}
		room := chunk[len(chunk):min(cap(chunk), len(chunk)+chunkBytes)]
		n, err := in.Read(room)
		n, refusal := m.add(room[:n])
		chunk = chunk[:len(chunk)+n]
		switch {
		case refusal != nil && !errors.Is(refusal, errNotText):
			return nil, refusal
		case refusal == nil && err == nil:
			continue
		case refusal == nil && !errors.Is(err, io.EOF):
			return nil, err
		case full == nil:
			return chunk, nil
		}
		return slices.Concat(append(full, chunk)...), nil
	}
}

// sizeOf returns the size of a regular file, or 0.
func sizeOf(in io.Reader) int64 {
	if file, ok := in.(fs.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size()
		}
	}
	return 0
}

// meter measures a text in UTF-8 or UTF-16 while it is read. It does not know the format yet, so it
// refuses only what no format allows. The parsers check the exact limits.
type meter struct {
	linesMax int // 0 = no limit
	cellsMax int // of a table; 0 = no limit

	bytes int
	pair  [2]byte          // the last bytes at an even and an odd position
	order binary.ByteOrder // of UTF-16; nil for UTF-8

	last   uint16 // character
	lines  int    // that have ended
	first  uint16 // the first visible ASCII character of this line; 0 = none yet
	length int    // of this line, from first on
	rows   int    // lines that must have a cell
	json   bool   // a line begins as JSON, which may be one line of any length
	quotes bool   // a cell may have several lines
}

// add measures the next bytes. With an error, it returns how many of them have led to it.
func (m *meter) add(data []byte) (int, error) {
	for i, b := range data {
		m.pair[m.bytes%2] = b
		m.bytes++
		var err error
		switch {
		case m.bytes > limits.ListBytes:
			err = errTooLarge
		case m.bytes == 1: // it takes two bytes to tell the encoding
		case m.bytes == 2:
			err = m.begin()
		case m.order == nil:
			err = m.next(uint16(b))
		case m.bytes%2 == 0:
			err = m.next(m.order.Uint16(m.pair[:]))
		}
		if err != nil {
			return i + 1, err
		}
	}
	return len(data), nil
}

// begin measures the first two bytes.
func (m *meter) begin() error {
	m.order = textfile.UTF16Order(m.pair[:])
	if m.order != nil {
		return m.next(m.order.Uint16(m.pair[:]))
	}
	if err := m.next(uint16(m.pair[0])); err != nil {
		return err
	}
	return m.next(uint16(m.pair[1]))
}

// next measures a byte of UTF-8, or a unit of UTF-16.
func (m *meter) next(c uint16) error {
	last := m.last
	m.last = c
	m.quotes = m.quotes || c == '"'
	switch {
	case c == 0:
		return errNotText
	case c == '\n' && last == '\r':
	case c == '\n' || c == '\r':
		m.lines++
		m.first = 0
		m.length = 0
		if m.linesMax > 0 && m.lines > m.linesMax {
			return errTooMany
		}
	case m.first == 0 && c > ' ' && c <= '~':
		return m.beginLine(c)
	case m.first != 0:
		m.length++
		// A line of YAML may be longer than a row, and a comment has no limit.
		if m.length > yamlfile.BytesMax && !m.json && m.first != '#' {
			return atLine(m.lines+1, errTooLong)
		}
	}
	return nil
}

// beginLine measures the first visible character of a line.
func (m *meter) beginLine(c uint16) error {
	m.first = c
	m.json = m.json || c == '{' || c == '['
	isCell := c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
	if m.cellsMax == 0 || m.json || m.quotes || !isCell {
		return nil
	}
	m.rows++
	if m.rows > m.cellsMax+1 { // the first line may name the separator
		return errTooManyCells(m.lines+1, m.cellsMax)
	}
	return nil
}

func errTooManyCells(row, cellsMax int) error {
	return fmt.Errorf("row %d: the file may have at most %s cells", row, units.FormatInt(cellsMax))
}
