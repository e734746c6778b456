package cli

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// The commands that need no cluster must read a backup of format 1, and refuse bad arguments. The
// others are tested with real clusters in package e2e.
func TestBackupCommands(t *testing.T) {
	const old = "../backup/testdata/format1"
	for _, c := range []struct {
		args  []string
		code  int
		words string
	}{
		{[]string{"list", old}, kit.ExitDone, "complete"},
		{[]string{"verify", old, "--backup", "1"}, kit.ExitDone, "correct"},
		{[]string{"verify", old, "--backup", "7"}, kit.ExitFailed, `has no backup "7"`},
		{[]string{"verify", t.TempDir()}, kit.ExitFailed, "has no backup"},
		{[]string{"verify", filepath.Join(t.TempDir(), "missing")}, kit.ExitFailed, "no such file"},
		{[]string{"prune", t.TempDir(), "--keep", "1"}, kit.ExitFailed, "has no backup"},
		{[]string{"prune", t.TempDir()}, kit.ExitUsage, "--keep"},
		{[]string{"save", ""}, kit.ExitUsage, "DIR is empty"},
		{[]string{"save", t.TempDir(), "--wait", "-1s"}, kit.ExitUsage, "--wait"},
		{[]string{"restore", old, "--chain", "", "--confirm", "x"}, kit.ExitUsage, "--chain is empty"},
	} {
		if r := execute(t, nil, "", append([]string{"backup"}, c.args...)...); r.code != c.code || !strings.Contains(r.out+r.err, c.words) {
			t.Errorf("backup %q: exit %d, want %d with %q:\n%s%s", c.args, r.code, c.code, c.words, r.out, r.err)
		}
	}
	var out struct{ Backups []struct{ Chains int } }
	if r := execute(t, nil, "", "backup", "verify", old, "-o", "json"); json.Unmarshal([]byte(r.out), &out) != nil || r.err != "" || len(out.Backups) != 1 || out.Backups[0].Chains != 3 {
		t.Errorf("as JSON: %s%s", r.out, r.err)
	}
}

// The commands of backup share their line of progress, which only a terminal may get.
func TestBackupProgressNeedsTerminal(t *testing.T) {
	if r := execute(t, nil, "", "backup", "verify", "../backup/testdata/format1"); r.code != kit.ExitDone || r.err != "" {
		t.Errorf("exit %d, and on stderr: %q", r.code, r.err)
	}
}
