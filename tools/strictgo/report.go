package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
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
	failed     []string // the tests at the top level, each with its package
	progress   progress
}

// newReport returns a report that expects the skips in list, which has the format of skips.txt.
func newReport(out io.Writer, list string) *report {
	r := &report{out: out, output: map[string][]event{}}
	r.progress.running = map[string]*testedPackage{}
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			r.reasons = append(r.reasons, line)
		}
	}
	return r
}

// read handles all events, and prints the progress meanwhile.
func (r *report) read(events io.Reader) error {
	lines := make(chan []byte)
	var err error // valid once lines is closed
	go func() {
		defer close(lines)
		err = sendLines(events, lines)
	}()

	began := time.Now()
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.progress.print(r.out, time.Since(began))
		case line, more := <-lines:
			if more {
				r.handle(line)
				continue
			}
			for pkg := range r.output { // the go command was interrupted
				r.flush(pkg)
			}
			return err
		}
	}
}

// sendLines sends each line of the input, however long it is.
func sendLines(in io.Reader, lines chan<- []byte) error {
	reader := bufio.NewReader(in)
	for {
		line, err := reader.ReadBytes('\n')
		lines <- line
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// listFailures repeats the names of the failed tests, because their output has long scrolled away.
func (r *report) listFailures() {
	for _, test := range r.failed {
		fmt.Fprintln(r.out, "failed:", test)
	}
}

// checkSkips returns an error if a skip was not expected.
func (r *report) checkSkips() error {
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
	r.progress.note(e)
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
		if !strings.Contains(e.Test, "/") {
			r.failed = append(r.failed, e.Package+" "+e.Test)
		}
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
