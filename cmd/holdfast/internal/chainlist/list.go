package chainlist

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"iter"
	"reflect"
	"strconv"
	"strings"
	"unsafe"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// faultsMax is the number of invalid lines after which the check stops.
const faultsMax = 6

var errTooMany = fmt.Errorf("a list may have at most %s lines or chains: split it", units.FormatInt(limits.ListChains))

// Options say how to read a list.
type Options struct {
	Defaults api.Spec // for the settings that a chain does not have
	Ignore   []string // columns, or keys of JSON objects, that are left out
	Name     string   // of the file, if any: a .csv or .tsv is more likely to have a header

	// Check returns why the cluster would refuse a spec. It may be nil.
	Check func(*api.Spec) error
}

// List is a list of valid chains.
type List struct {
	// Warnings say what was left out or guessed.
	Warnings []string
	// Columns has the keys of the settings for which a chain without a value asks for the default:
	// the columns of a table, or all if the list has whole specs from the API.
	Columns map[string]bool

	source  *source
	opts    Options
	repeats map[int]bool // positions of the chains that were named before
}

// Read reads and checks a list. An error about its text names the line.
func Read(in io.Reader, opts Options) (*List, error) {
	text, err := readText(in, &meter{linesMax: limits.ListChains})
	if err != nil {
		return nil, err
	}
	src, err := newSource(text, &opts)
	if err != nil {
		return nil, err
	}
	l := &List{source: src, opts: opts, repeats: map[int]bool{}}
	if err := l.check(); err != nil {
		return nil, err
	}
	l.Warnings = src.warnings
	l.Columns = src.columns
	return l, nil
}

// ReadText returns all of in as UTF-8, with \n as the only line end. It stops reading a table that has more
// than cellsMax cells.
func ReadText(in io.Reader, cellsMax int) (string, error) {
	return readText(in, &meter{cellsMax: cellsMax})
}

func readText(in io.Reader, m *meter) (string, error) {
	data, err := readAll(in, m)
	if err != nil {
		return "", err
	}
	if bytes.HasPrefix(data, []byte("PK\x03\x04")) || bytes.HasPrefix(data, []byte("\xd0\xcf\x11\xe0")) {
		return "", errors.New("this is a workbook or an archive, not text: save the sheet as CSV UTF-8")
	}
	if data, err = textfile.Decode(data); err != nil {
		return "", err
	}
	text := data[:0]
	for i, c := range data {
		switch {
		case c != '\r':
			text = append(text, c)
		case i+1 == len(data) || data[i+1] != '\n':
			text = append(text, '\n')
		}
	}
	text = bytes.TrimSuffix(text, []byte("\x1a"))                // COPY of Windows ends a file with it
	return unsafe.String(unsafe.SliceData(text), len(text)), nil // a copy would double the memory
}

// mention is the first entry with some id.
type mention struct {
	line int
	sum  uint64 // of its settings
}

// check reads every entry, and finds those that repeat or contradict an earlier one.
func (l *List) check() error {
	var (
		faults  []entry
		first   = map[string]mention{}
		seed    = maphash.MakeSeed()
		valid   uint64 // the sum of the last valid settings; neighbours often have the same
		encoder = newEncoder(&l.opts.Defaults)
		n       int
	)
	for e := range l.source.entries {
		if n++; n > limits.ListChains {
			return errTooMany
		}
		if e.err == nil {
			e.err = l.source.checkID(&e)
		}
		if e.err == nil {
			sum := maphash.Bytes(seed, encoder.complete(&e.item))
			switch was, repeated := first[e.item.ID]; {
			case repeated && was.sum != sum:
				e.err = fmt.Errorf("this line and line %d disagree about chain %s: keep one of them", was.line, e.item.ID)
			case repeated:
				l.repeats[n] = true
				l.source.warnOnce("repeat", "line %d repeats chain %s of line %d; repeated chains count once", e.line, e.item.ID, was.line)
			default:
				first[e.item.ID] = mention{e.line, sum}
				if sum != valid {
					if e.err = l.checkSettings(&e.item); e.err == nil {
						valid = sum
					}
				}
			}
		}
		if e.err != nil {
			if faults = append(faults, e); len(faults) == faultsMax {
				break
			}
		}
	}
	if n == 0 {
		l.source.warnOnce("empty", "the list has no chains")
	}
	l.source.checkComplete(n)
	return faultsError(faults)
}

func (l *List) checkSettings(item *api.BatchItem) error {
	if err := checkFrom(item.From); err != nil || l.opts.Check == nil {
		return err
	}
	return l.opts.Check(&item.Spec)
}

// faultsError explains the first fault, and names the lines of the others.
func faultsError(faults []entry) error {
	if len(faults) == 0 {
		return nil
	}
	var lines []string
	for i := 1; i < len(faults); i++ {
		if faults[i].line != faults[i-1].line {
			lines = append(lines, strconv.Itoa(faults[i].line))
		}
	}
	err := atLine(faults[0].line, faults[0].err)
	switch {
	case len(lines) == 0:
		return err
	case len(faults) == faultsMax:
		lines = append(lines, "…")
	}
	return fmt.Errorf("%w (also invalid: line %s)", err, strings.Join(lines, ", "))
}

func atLine(line int, err error) error { return fmt.Errorf("line %d: %w", line, err) }

// Batches yields the chains in the order of the list, each once. A batch has at most that many
// chains, and that many bytes of JSON unless a single chain is larger.
func (l *List) Batches(chains, size int) iter.Seq[[]api.BatchItem] {
	return func(yield func([]api.BatchItem) bool) {
		var batch []api.BatchItem
		encoder, n, used := newEncoder(&l.opts.Defaults), 0, 0
		for e := range l.source.entries {
			if n++; l.repeats[n] {
				continue
			}
			more := len(e.item.ID) + len(encoder.complete(&e.item)) + len(",")
			if len(batch) == chains || len(batch) > 0 && used+more > size {
				if !yield(batch) {
					return
				}
				batch, used = nil, 0
			}
			batch, used = append(batch, e.item), used+more
		}
		if len(batch) > 0 {
			yield(batch)
		}
	}
}

// encoder completes items with the defaults.
type encoder struct {
	defaults *api.Spec
	plain    []byte // the JSON of an item that has only an id
}

func newEncoder(defaults *api.Spec) *encoder {
	return &encoder{defaults, encode(api.BatchItem{Spec: *defaults})}
}

// complete sets the empty settings of item, and returns its JSON without the id.
func (c *encoder) complete(item *api.BatchItem) []byte {
	to, from := reflect.ValueOf(&item.Spec).Elem(), reflect.ValueOf(c.defaults).Elem()
	if to.IsZero() && item.From == "" {
		item.Spec = *c.defaults
		return c.plain
	}
	for i := range to.NumField() {
		if f := to.Field(i); f.IsZero() {
			f.Set(from.Field(i))
		}
	}
	return encode(api.BatchItem{Spec: item.Spec, From: item.From})
}

func encode(item api.BatchItem) []byte {
	text, _ := json.Marshal(item) //nolint:errchkjson // its numbers are finite
	return text
}
