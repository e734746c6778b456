package cli

import (
	"encoding/csv"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// advised returns the arguments that sh finds in the line of text that has start, from there on.
func advised(t *testing.T, text, start string) []string {
	t.Helper()
	line, _, _ := strings.Cut(paste.From(t, text, start), "\n")
	calls := paste.Run(t, line)
	if len(calls) != 1 {
		t.Fatalf("pasting %q calls %q, want one command", line, calls)
	}
	return calls[0][1:]
}

// The command that status advises for a cordoned name must end that cordon, whatever the name is.
func TestAdviceEndsTheCordonOfAnyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		run := func(args ...string) string {
			r := c.tryArgs(t.Context(), "", args...)
			c.check(r.code == kit.ExitDone, "%q: exit %d: %s", args, r.code, r.err)
			return r.out
		}
		c.do("pool create rooms")
		for _, name := range paste.Names() {
			run("pool", "cordon", "--absent", "rooms", "--", name)
			c.until("a finding", func() bool { return strings.Contains(run("status"), "gives no chains") })
			args := advised(t, run("status"), "holdfast pool uncordon")
			c.check(args[len(args)-1] == name, "the advice for %q has the arguments %q", name, args)
			run(args...)
			c.until("no finding", func() bool { return !strings.Contains(run("status"), "gives no chains") })
		}
	})
}

// Errors must repeat an awkward argument or column so that a shell reads the same text.
func TestErrorsQuoteWhatTheyRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		for _, text := range append(paste.Names(), "two\nlines\n") {
			r := c.tryArgs(t.Context(), "", "chain", "revert", "--", text)
			args := advised(t, r.err, "holdfast chain versions")
			c.check(args[len(args)-1] == text, "the advice for %q has the arguments %q", text, args)
		}
		for _, column := range []string{"$(touch ran)", "it's  `here`", strings.Repeat("long ", 12) + "one"} {
			var list strings.Builder
			err := csv.NewWriter(&list).WriteAll([][]string{{"id", column}, {"web", "1"}})
			c.check(err == nil, "%v", err)
			create := []string{"chain", "create", "--file", "-", "--dry-run"}
			r := c.tryArgs(t.Context(), list.String(), create...)
			clause, _, _ := strings.Cut(paste.From(t, r.err, "--ignore-column"), "; no chain was created")
			flag := advised(t, "holdfast "+clause, "holdfast")
			r = c.tryArgs(t.Context(), list.String(), slices.Concat(create, flag)...)
			c.check(r.code == kit.ExitDone, "with %q: exit %d: %s", flag, r.code, r.err)
		}
	})
}
