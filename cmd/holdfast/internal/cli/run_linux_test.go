package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// A command line that cannot work must be refused with its cause, before the worker joins.
func TestRunRefuses(t *testing.T) {
	c := newCluster(t, nil)
	for line, want := range map[string]string{
		"-- true":                             "--pool is missing",
		"--pool jobs":                         "COMMAND is missing",
		"--pool jobs -- no-such-program":      `cannot run "no-such-program": executable file not found`,
		"--pool jobs ./no-such-file --now":    `cannot run "./no-such-file": no such file`,
		"--pool jobs -- ./doc.go":             `cannot run "./doc.go": permission denied`,
		"--pool jobs --label x -- true":       `--label: "x" is not KEY=VALUE`,
		"--pool jobs --address x -- true":     "--address: ",
		"--pool jobs --sigterm all -- true":   "is not group or process",
		"--pool jobs --idle 1m -- true":       "--idle needs --listen",
		"--pool jobs --start-timeout 1m true": "--start-timeout needs --listen",
		"--pool jobs --listen 9000 -- true":   "is not HOST:PORT",
		"--pool jobs --listen :9000 -- true":  "or add --address",
		"--pool jobs --listen [::]:0 -- true": "or add --address",

		"--pool jobs --listen :0 --address a:1 -- true":           "give port 0 here as well",
		"--pool jobs --listen :0 --address 0.0.0.0:0 -- true":     "to which callers can connect",
		"--pool jobs --listen 127.0.0.1:0 --idle -1s -- true":     "--idle: -1s is negative",
		"--pool jobs --listen 127.0.0.1:0 --start-timeout 0 true": "must be above 0",

		"--pool a/b -- true": "--pool: ",
	} {
		r := execute(t, c.environ(), "", strings.Fields("run "+line)...)
		if r.code != kit.ExitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit %d, %s", line, r.code, r.err)
		}
	}
}
