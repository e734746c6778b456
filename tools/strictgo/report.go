package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// An event is a line of "go test -json". Test is empty if it is about the whole package.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
}

// A report turns events into text, and collects the unexpected skips.
type report struct {
	out        io.Writer
	reasons    []string
	output     map[string][]event // by package, without that of the tests that have ended
	unexpected []string
}

// newReport returns a report that expects the skips in list, which has the format of skips.txt.
func newReport(out io.Writer, list string) *report {
	r := &report{out: out, output: map[string][]event{}}
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			r.reasons = append(r.reasons, line)
		}
	}
	return r
}

// read handles all events, and returns an error if a skip was not expected.
func (r *report) read(events io.Reader) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		r.handle(line)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	for pkg := range r.output { // the go command was interrupted
		r.flush(pkg)
	}
	if len(r.unexpected) > 0 {
		return fmt.Errorf("unexpected skips; make these tests run, or add the reason to tools/strictgo/skips.txt:\n%s",
			strings.Join(r.unexpected, "\n"))
	}
	return nil
}

func (r *report) handle(line []byte) {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		fmt.Fprintf(r.out, "%s", line)
		return
	}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if e.Output != "PASS\n" && !strings.HasPrefix(e.Output, "=== ") {
			r.output[e.Package] = append(r.output[e.Package], e)
		}
	case "pass", "fail", "skip":
		r.finish(e)
	}
}

// finish handles the end of a test or of a package.
func (r *report) finish(e event) {
	if e.Test == "" {
		r.flush(e.Package)
		return
	}
	text := r.take(e.Package, e.Test)
	switch e.Action {
	case "fail":
		fmt.Fprint(r.out, text)
	case "skip":
		given := func(reason string) bool { return strings.Contains(text, reason) }
		if !slices.ContainsFunc(r.reasons, given) {
			r.unexpected = append(r.unexpected, e.Package+"\n"+text)
		}
	}
}

// take removes the output of a test, and returns it.
func (r *report) take(pkg, test string) string {
	var text strings.Builder
	var rest []event
	for _, e := range r.output[pkg] {
		if e.Test == test {
			text.WriteString(e.Output)
		} else {
			rest = append(rest, e)
		}
	}
	r.output[pkg] = rest
	return text.String()
}

// flush prints the remaining output of a package. After a crash or a timeout, that includes the
// tests that never ended.
func (r *report) flush(pkg string) {
	for _, e := range r.output[pkg] {
		fmt.Fprint(r.out, e.Output)
	}
	delete(r.output, pkg)
}
