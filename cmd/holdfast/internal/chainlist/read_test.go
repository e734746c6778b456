package chainlist

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
)

// endless repeats a text, and counts the bytes that were read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = e.text[(e.read+i)%len(e.text)]
	}
	e.read += len(p)
	return len(p), nil
}

// An endless input is refused at the first limit that it reaches, in each encoding and with each line end.
func TestEndlessInput(t *testing.T) {
	list := func(in io.Reader) error {
		_, err := Read(in, Options{})
		return err
	}
	sheet := func(in io.Reader) error {
		_, err := ReadSheet(in, 1000)
		return err
	}
	for _, c := range []struct {
		read       func(io.Reader) error
		text, want string
		bytesMax   int
	}{
		{list, "y\n", "at most 4,000,000 lines", 2 * limits.ListChains},
		{list, "\r", "at most 4,000,000 lines", limits.ListChains},
		{list, "\n\x00", "at most 4,000,000 lines", 2 * limits.ListChains},
		{list, "y", "line 1: longer than", yamlfile.BytesMax},
		{list, "\x00", "line 1 is not UTF-8 text", 0},
		{list, "a\x00\x00\x00", "line 1 is not UTF-8 text", 0},
		{list, "PK\x03\x04\x00", "a workbook", 0},
		{sheet, "y\n", "at most 1,000 cells", 2000},
		{sheet, "y,", "line 1: longer than", yamlfile.BytesMax},
	} {
		in := &endless{text: c.text}
		err := c.read(in)
		if err == nil || !strings.Contains(err.Error(), c.want) || in.read > c.bytesMax+chunkBytes {
			t.Errorf("%q: after %d bytes: %v", c.text, in.read, err)
		}
	}
}

// Lines that have no limit of their own are read from a pipe, and so is UTF-16 that arrives in odd pieces.
func TestLongInput(t *testing.T) {
	blanks := strings.Repeat(" ", yamlfile.BytesMax+10)
	for name, in := range map[string]io.Reader{
		"JSON":        strings.NewReader(`["a",` + blanks + `"b"]`),
		"inside JSON": strings.NewReader("[\n\"a\"," + blanks + `"b"]`),
		"a comment":   strings.NewReader("a\n#" + blanks + "x\nb"),
		"blanks":      strings.NewReader("a\n" + blanks + "\nb"),
		"UTF-16":      iotest.OneByteReader(strings.NewReader("\xff\xfea\x00\r\x00\n\x00b\x00")),
	} {
		l, err := Read(in, Options{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		ids := ""
		for batch := range l.Batches(1, 1) {
			ids += batch[0].ID
		}
		if ids != "ab" {
			t.Errorf("%s: got %q", name, ids)
		}
	}
}
