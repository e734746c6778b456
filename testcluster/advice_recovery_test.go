package testcluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/membership"
)

// After a recovery, the status says that a node must rejoin, but only until it has.
func TestAdviceAfterRecovery(t *testing.T) {
	withDatabases(t, 1, func(d *databases) {
		d.Settle()
		d.drill.kill(d.Nodes())
		offline, err := membership.OpenOffline(d.drill.dirs[1])
		d.drill.must(err)
		_, err = offline.Recover()
		d.drill.must(errors.Join(err, offline.Close()))
		d.Restart(1)
		d.Advance(time.Minute)
		d.says(d.finding("node-dead"), "--rejoin", "node remove")
		d.says(d.finding("restore-guard"), "--rejoin")

		d.drill.rejoin(d.machines)
		d.drill.kill(d.machines)
		d.Advance(time.Minute)
		if found := d.finding("node-dead"); found == "" || strings.Contains(found, "--rejoin") {
			d.t.Errorf("the status says %q", found)
		}
	})
}
