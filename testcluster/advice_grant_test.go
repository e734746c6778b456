package testcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// finding returns the severity and the texts of the first finding of a kind, or "".
func (d *databases) finding(kind string) string {
	d.t.Helper()
	s, err := d.leader().Status(d.t.Context())
	d.must(s, err)
	for _, f := range s.Findings {
		if f.Kind == kind {
			return fmt.Sprintln(f.Severity, f.Title, f.Cause, f.Advice)
		}
	}
	return ""
}

func (d *databases) says(text string, parts ...string) {
	d.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			d.t.Errorf("%q lacks %q", text, part)
		}
	}
}

// After a restore, the status and the grant say that a copy is empty, unless the nodes with the data are back.
func TestAdviceOnEmptyCopies(t *testing.T) {
	t.Parallel()
	for _, back := range []bool{false, true} {
		t.Run(fmt.Sprint("back=", back), func(t *testing.T) {
			withDatabases(t, 4, func(d *databases) {
				d.put(db, 2, nil)
				_, saved := d.drill.snapshot()
				empty, full := d.moveAway()
				d.loseEveryLog(empty)
				d.drill.restore(saved, client.Foreign())
				if back {
					d.drill.rejoin(full)
				}
				d.Advance(10 * time.Second)
				found := d.finding("seals-missing")
				d.says(found, "every old node")
				c, err := d.leader().Grant(d.t.Context(), db, api.GrantRequest{AllowDataLoss: true, Reason: "test"})
				d.must(c, err)
				for _, text := range []string{found, fmt.Sprint(c.Warnings)} {
					if strings.Contains(text, "empty") == back {
						d.t.Errorf("got %q", text)
					}
				}
			})
		})
	}
}
