package tidy

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// This repository must follow its own rules.
func TestHouse(t *testing.T) {
	found, err := Check("../../..", House())
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		t.Error(v)
	}
}

// Each rule must report what it forbids, and nothing else. Every case in testdata is a
// small source tree.
func TestRules(t *testing.T) {
	rules := House()
	datadriven.Walk(t, "testdata", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "check" {
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			return render(checkText(t, d.Input, rules))
		})
	})
}

// Every rule must appear in the expected output of some case. Otherwise it may have stopped
// working.
func TestEveryRuleFails(t *testing.T) {
	if f := flag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		t.Skip("the expected outputs are being rewritten")
	}
	files, err := filepath.Glob("testdata/*")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	rules := []string{
		RulePure, RuleMapOrder, RuleMarker, RuleHost, RuleDial, RuleSkip, RuleSleep, RuleAudit, RuleReference,
	}
	for _, rule := range rules {
		if !strings.Contains(all.String(), ": "+rule+": ") {
			t.Errorf("no case in testdata shows rule %s failing", rule)
		}
	}
}

// A tree that cannot be parsed or does not exist must return an error.
func TestUnreadable(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "broken.go"), []byte("package"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{root, filepath.Join(root, "none")} {
		if found, err := Check(dir, House()); err == nil {
			t.Errorf("Check(%s) = %v, want an error", dir, found)
		}
	}
}

// checkText checks the files of a case.
func checkText(t *testing.T, input string, rules Rules) []Violation {
	t.Helper()
	found, err := Check(writeTree(t, input), rules)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// writeTree writes the files of a case to a new directory, and returns that. "-- path --" starts a file.
func writeTree(t *testing.T, input string) string {
	t.Helper()
	root := t.TempDir()
	for part := range strings.SplitSeq("\n"+input, "\n-- ") {
		name, text, ok := strings.Cut(part, " --\n")
		if !ok {
			continue
		}
		file := filepath.Join(root, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// render formats one violation per line.
func render(found []Violation) string {
	if len(found) == 0 {
		return "clean"
	}
	var out strings.Builder
	for _, v := range found {
		fmt.Fprintln(&out, v)
	}
	return out.String()
}
