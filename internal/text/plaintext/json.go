package plaintext

import (
	"bufio"
	"io"
)

// SingleLines returns a reader of the JSON of r in which no string has a line feed or a tab: each
// has become the two characters \n or \t. So no string can add a row or a column to a table.
func SingleLines(r io.Reader) io.Reader { return &singleLines{in: bufio.NewReader(r)} }

type singleLines struct {
	in      *bufio.Reader
	escaped bool // the last byte began an escape sequence
}

// Read implements io.Reader. It waits only for the first byte, so that it can read events.
func (s *singleLines) Read(p []byte) (n int, err error) {
	for ; n < len(p) && (n == 0 || s.in.Buffered() > 0); n++ {
		b, err := s.in.ReadByte()
		if err != nil {
			return n, err
		}
		if s.escaped && (b == 'n' || b == 't') {
			_ = s.in.UnreadByte() // cannot fail after ReadByte
			b = '\\'
		}
		p[n], s.escaped = b, b == '\\' && !s.escaped
	}
	return n, nil
}
