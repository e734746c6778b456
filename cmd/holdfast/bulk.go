package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of `chain create --file`. A request of this size is usually one log entry. With two
// at a time, one is sent while the other is committed; more only need memory.
const (
	bulkChains   = 1000
	bulkBytesMax = api.BatchBodyBytesMax / 2
	bulkParallel = 2
	bulkLineMax  = 1 << 20
	bulkTimeout  = 30 * time.Second // of a request, which waits for earlier ones
	bulkNamed    = 3                // ids shown for each reason of a refusal
)

const bulkHelp = `Creates one chain or, with --file, many. Each line of the file is an id, or an object as in the API:
{"id":"web","spec":{"desired":2}}. Empty lines, and lines that begin with #, are ignored. Flags
apply to lines that do not have the setting.

Existing chains do not change, so you can repeat the command. It stops at an invalid line: the
chains before that line are created, the others are not.`

// bulk is one run of `chain create --file`.
type bulk struct {
	s     *session
	lines *chainLines
	why   string
	bar   *progress
	done  bulkSummary
	read  error // that stopped reading
	sent  error // that stopped sending
}

// bulkSummary is the result, as -o json prints it.
type bulkSummary struct {
	Created  int          `json:"created"`
	Existing int          `json:"existing"`
	Refused  []*bulkFault `json:"refused"`
	Seconds  float64      `json:"seconds"`
	Warnings []string     `json:"warnings,omitempty"` // the first different ones
}

// bulkFault describes the chains that were refused for one reason.
type bulkFault struct {
	Code   string   `json:"code"`
	Count  int      `json:"count"`
	IDs    []string `json:"ids"` // the first of them
	Detail string   `json:"detail"`
}

// bulkAnswer is the result of one request.
type bulkAnswer struct {
	results []api.BatchResult
	err     error
}

// createMany creates the chains that a file names.
func (s *session) createMany(cmd *cobra.Command, file, why string, flags *specValues) error {
	var spec api.Spec
	if err := flags.change(cmd, &spec); err != nil {
		return err
	}
	in, name := s.p.stdin, "standard input"
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return usage("--file: %w", err)
		}
		defer f.Close()
		in, name = f, file
	}
	b := &bulk{s: s, why: why, lines: newChainLines(in, name, &spec), bar: s.p.progress()}
	if s.json {
		b.bar = nil
	}
	began := time.Now()
	b.run(cmd.Context())
	b.bar.clear()
	b.done.Seconds = time.Since(began).Seconds()
	if err := b.print(); err != nil {
		return err
	}
	return b.outcome()
}

// run reads and sends all lines, and returns when all requests are answered. The client
// gives each an idempotency key, so a retry after a failover does not apply it twice.
func (b *bulk) run(ctx context.Context) {
	answers, open := make(chan bulkAnswer), 0
	for b.read == nil {
		var items []api.BatchItem
		if items, b.read = b.lines.batch(); len(items) == 0 {
			break
		}
		if open == bulkParallel {
			b.take(<-answers)
			open--
		}
		if b.sent != nil {
			break
		}
		open++
		go func() {
			results, err := b.s.PutChains(ctx, items, client.CreateOnly(), client.Because(b.why), client.Within(bulkTimeout))
			answers <- bulkAnswer{results, err}
		}()
	}
	for ; open > 0; open-- {
		b.take(<-answers)
	}
}

func (b *bulk) take(a bulkAnswer) {
	if b.sent == nil {
		b.sent = a.err
	}
	for i := range a.results {
		switch r := &a.results[i]; api.Code(r.Code) {
		case "":
			b.done.Created++
			b.done.Warnings = addWarnings(b.done.Warnings, r)
		case api.Exists:
			b.done.Existing++
		default:
			b.refused(r)
		}
	}
	b.bar.add(len(a.results))
}

func (b *bulk) refused(r *api.BatchResult) {
	i := slices.IndexFunc(b.done.Refused, func(f *bulkFault) bool { return f.Code == string(r.Code) })
	if i < 0 {
		i = len(b.done.Refused)
		b.done.Refused = append(b.done.Refused, &bulkFault{Code: string(r.Code), Detail: string(r.Detail)})
	}
	f := b.done.Refused[i]
	if f.Count++; len(f.IDs) < bulkNamed {
		f.IDs = append(f.IDs, r.ID)
	}
}

func (b *bulk) print() error {
	d := &b.done
	slices.SortFunc(d.Refused, func(x, y *bulkFault) int { return cmp.Compare(y.Count, x.Count) })
	if b.s.json {
		d.Refused = append([]*bulkFault{}, d.Refused...)
		return json.NewEncoder(b.s.p.stdout).Encode(d)
	}
	defer b.s.warn(d.Warnings)
	return b.s.print(func(w io.Writer) {
		fmt.Fprintf(w, "created\t%d\tin %.1fs, %.0f a second\n", d.Created, d.Seconds, float64(d.Created)/max(d.Seconds, 0.001))
		if d.Existing > 0 {
			fmt.Fprintf(w, "existing\t%d\tleft as they are\n", d.Existing)
		}
		for _, f := range d.Refused {
			more := ""
			if f.Count > len(f.IDs) {
				more = ", …"
			}
			detail := inParentheses(f.Detail)
			if api.Code(f.Code) == api.CopiesDiffer { // the detail is about one chain only
				detail = "\n\t\tNodes have different data for them. To see where: holdfast chain adopt --dry-run" +
					"\n\t\t" + `In the file, say which node is right: {"id":"CHAIN","from":"NODE"}`
			}
			fmt.Fprintf(w, "refused\t%d\t%s: %s%s\n", f.Count, f.Code, strings.Join(f.IDs, ", ")+more, detail)
		}
	})
}

// outcome returns the error of the command, or nil if all chains exist.
func (b *bulk) outcome() error {
	n := 0
	for _, f := range b.done.Refused {
		n += f.Count
	}
	switch {
	case b.sent != nil:
		return fmt.Errorf("%w; some chains were not created: run the command again, existing chains do not change", b.sent)
	case !errors.Is(b.read, io.EOF):
		return b.read
	case n > 0:
		return api.NewProblem(api.Code(b.done.Refused[0].Code), "%d of %d chains were refused", n, n+b.done.Created+b.done.Existing)
	}
	return nil
}

// chainLines reads one chain per line.
type chainLines struct {
	scan *bufio.Scanner
	name string
	line int
	spec *api.Spec // defaults for all lines
	more int64     // bytes that the defaults add to a line
}

func newChainLines(in io.Reader, name string, spec *api.Spec) *chainLines {
	text, _ := json.Marshal(spec) //nolint:errchkjson // flags and texts
	l := &chainLines{scan: bufio.NewScanner(in), name: name, spec: spec, more: int64(len(text))}
	l.scan.Buffer(make([]byte, 64<<10), bulkLineMax)
	return l
}

// batch returns the next chains. The last ones come with an error: [io.EOF], or one that
// names an invalid line.
func (l *chainLines) batch() (items []api.BatchItem, err error) {
	size := int64(0)
	for len(items) < bulkChains && size+int64(len(items))*l.more < bulkBytesMax {
		if !l.scan.Scan() {
			return items, l.ended()
		}
		l.line++
		size += int64(len(l.scan.Bytes())) + 1
		text := bytes.TrimSpace(l.scan.Bytes())
		if len(text) == 0 || text[0] == '#' {
			continue
		}
		item, err := readChainLine(text)
		if err != nil {
			return items, usage("%s, line %d: %w; this line and those after it are not sent", l.name, l.line, err)
		}
		fill(&item.Spec, l.spec)
		items = append(items, item)
	}
	return items, nil
}

func (l *chainLines) ended() error {
	switch err := l.scan.Err(); {
	case err == nil:
		return io.EOF
	case errors.Is(err, bufio.ErrTooLong):
		return usage("%s, line %d: longer than %d bytes; one line holds one chain", l.name, l.line+1, bulkLineMax)
	default:
		return fmt.Errorf("reading %s after line %d: %w", l.name, l.line, err)
	}
}

// readChainLine parses an id or an object.
func readChainLine(text []byte) (item api.BatchItem, err error) {
	if text[0] != '{' {
		item.ID = string(text)
	} else {
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		if err := dec.Decode(&item); err != nil {
			return item, fmt.Errorf("%s", strings.TrimPrefix(err.Error(), "json: "))
		}
		if _, err := dec.Token(); !errors.Is(err, io.EOF) {
			return item, errors.New("something follows the object; one line holds one chain")
		}
		if key, found := nullLabel(text); found {
			return item, fmt.Errorf("spec.labels.%s: null is not possible here: leave it out", key)
		}
	}
	if _, err := placement.ParseChainID(item.ID); err != nil {
		return item, fmt.Errorf(`%w; a line is an id alone or an object such as {"id":"web","spec":{"desired":2}}`, err)
	}
	return item, nil
}

// nullLabel returns a label that is null, which would otherwise be read as "".
func nullLabel(text []byte) (key string, found bool) {
	if !bytes.Contains(text, []byte("null")) {
		return "", false // most lines need not be read twice
	}
	var line struct {
		Spec struct {
			Labels map[string]*string `json:"labels"`
		} `json:"spec"`
	}
	if json.Unmarshal(text, &line) == nil {
		for key, value := range line.Spec.Labels {
			if value == nil {
				return key, true
			}
		}
	}
	return "", false
}

// fill sets the empty fields of a spec to those of another.
func fill(spec, from *api.Spec) {
	to, by := reflect.ValueOf(spec).Elem(), reflect.ValueOf(from).Elem()
	for i := range to.NumField() {
		if f := to.Field(i); f.IsZero() {
			f.Set(by.Field(i))
		}
	}
}
