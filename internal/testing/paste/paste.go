// Package paste lets a real shell read the commands that Holdfast prints, and tells tests which
// arguments arrive. The programs that the commands name do not run.
//
// All functions are safe for concurrent use.
package paste

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Names returns awkward texts that a worker may have as its name, or a node as a label.
func Names() []string {
	return []string{
		"web-3", "web-$(touch ran)", "`touch ran`", "$HOME", "it's", `say "hi"`, `'; touch ran; '`, "two words",
		" a   b ", "hi!!", "*", "[a-z]?", "~", "#1", "a;b", "a|b&c", "<name>", "{a,b}", `back\slash\`, "100%s", "=sh",
		"-x", "--help", "--", "-a b", "end. Next, (one): holdfast x", "größe-東京", "no\u00a0break", "zero\u200bwidth",
		"\u202e'%d!\u3164", "-\u200b7", strings.Repeat("long name ", 20),
	}
}

// Texts returns [Names], and awkward texts that only a file or an argument may have.
func Texts() []string {
	return append(Names(), "", "two\nlines", "ends\n\n", "\ta\n", "\n", "tab\t1", "\x1b[2J\r", "bad\xff")
}

// recorders replace the programs. Each writes its name and arguments, and then a separator.
const recorders = `record() { printf '%s\0' "$@" '(end)'; }
holdfast() { record holdfast "$@"; }
chown() { record chown "$@"; }
chmod() { record chmod "$@"; }
`

// Run gives text to sh, and returns the commands that it calls, each with its arguments. The test
// fails if the shell complains, or if anything creates a file.
func Run(t testing.TB, text string) [][]string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "aa"), nil, 0o600); err != nil { // for patterns to match
		t.Fatal(err)
	}
	var complaints strings.Builder
	sh := exec.CommandContext(t.Context(), "sh")
	sh.Dir = dir
	sh.Stdin = strings.NewReader(recorders + text + "\n")
	sh.Stderr = &complaints
	out, err := sh.Output()
	if err != nil || complaints.Len() > 0 {
		t.Errorf("sh does not accept %q: %v: %s", text, err, &complaints)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("%q has created a file: %v, %v", text, files, err)
	}
	var calls [][]string
	for call := range strings.SplitSeq(string(out), "\x00(end)\x00") {
		if call != "" {
			calls = append(calls, strings.Split(call, "\x00"))
		}
	}
	return calls
}

// Check fails the test unless text calls exactly one command, with the arguments want.
func Check(t testing.TB, text string, want ...string) {
	t.Helper()
	calls := Run(t, text)
	if len(calls) != 1 || strings.Join(calls[0], "\x00") != strings.Join(want, "\x00") {
		t.Errorf("pasting %q calls %q, want %q", text, calls, want)
	}
}

// From returns text from the first place where it has start, and fails the test if there is none.
func From(t testing.TB, text, start string) string {
	t.Helper()
	i := strings.Index(text, start)
	if i < 0 {
		t.Fatalf("%q is not in %q", start, text)
	}
	return text[i:]
}
