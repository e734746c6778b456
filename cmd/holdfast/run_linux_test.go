package main

import (
	"strings"
	"testing"
)

// A command line that cannot work must be refused with its cause, before the worker joins.
func TestRunRefuses(t *testing.T) {
	c := newCluster(t, nil)
	for line, want := range map[string]string{
		"-- true":                          "--pool is missing",
		"--pool jobs":                      "COMMAND is missing",
		"--pool jobs -- no-such-program":   `cannot run "no-such-program": executable file not found`,
		"--pool jobs ./no-such-file --now": `cannot run "./no-such-file": no such file`,
		"--pool jobs -- ./doc.go":          `cannot run "./doc.go": permission denied`,
		"--pool jobs --label x -- true":    `--label: "x" is not KEY=VALUE`,
		"--pool jobs --address x -- true":  "--address: ",
		"--pool a/b -- true":               "--pool: ",
	} {
		r := execute(t, c.environ(), "", strings.Fields("run "+line)...)
		if r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit %d, %s", line, r.code, r.err)
		}
	}
}
