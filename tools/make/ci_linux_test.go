// .ci/run needs bash 4.

package make_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// standIn is a make that records its arguments, and fails if they are those in FAIL.
const standIn = `#!/bin/sh
echo "$*" >>"$STEPS"
[ "$*" != "$FAIL" ]
`

// runCI runs .ci/run with the stand-in for make, and returns the sorted steps and the output.
func runCI(t *testing.T, failing string, args ...string) (steps []string, output string, err error) {
	t.Helper()
	dir := t.TempDir()
	record := filepath.Join(dir, "steps")
	for path, text := range map[string]string{filepath.Join(dir, "make"): standIn, record: ""} {
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{fmt.Sprintf("PATH=%s:%s", dir, os.Getenv("PATH")), "STEPS=" + record, "FAIL=" + failing}
	lines, err := command(t, env, ".ci/run", args...)
	text, readErr := os.ReadFile(record)
	if readErr != nil {
		t.Fatal(readErr)
	}
	steps = strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	slices.Sort(steps)
	return steps, strings.Join(lines, "\n"), err
}

// An unknown lane must run nothing, and list the lanes. Together, those must have exactly the steps of
// the whole run. A step that fails must fail its lane and the whole run, also from the background.
func TestLanes(t *testing.T) {
	steps, refusal, err := runCI(t, "", "nonsense")
	_, lanes, listed := strings.Cut(refusal, "none to run all: ")
	if err == nil || len(steps) > 0 || !listed {
		t.Fatalf("an unknown lane ran %q, and ended with %v: %s", steps, err, refusal)
	}
	whole, output, err := runCI(t, "")
	if err != nil || !slices.Contains(whole, "test") {
		t.Fatalf("the whole run has the steps %q, and ended with %v:\n%s", whole, err, output)
	}

	var together []string
	for lane := range strings.FieldsSeq(lanes) {
		steps, output, err := runCI(t, "", lane)
		if err != nil || len(steps) < 2 || slices.Equal(steps, whole) {
			t.Errorf("lane %s has the steps %q, and ended with %v:\n%s", lane, steps, err, output)
		}
		for _, step := range steps {
			if _, _, err := runCI(t, step, lane); err == nil {
				t.Errorf("lane %s passed, although make %s failed", lane, step)
			}
		}
		together = append(together, steps...)
	}
	slices.Sort(together)
	together = slices.Compact(together)
	if !slices.Equal(together, whole) {
		t.Errorf("the lanes have the steps %q, but the whole run has %q", together, whole)
	}
	for _, step := range whole {
		if _, _, err := runCI(t, step); err == nil {
			t.Errorf("the whole run passed, although make %s failed", step)
		}
	}
}
