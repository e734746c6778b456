package testcluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// The history tells of a restore in its period only, and with the copies that it has caused.
func TestStoryOfRestore(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		d.put(db, 2, nil)
		_, saved := d.drill.snapshot()
		d.must(d.leader().PurgeChain(d.t.Context(), db, "test"))
		d.Advance(5 * time.Second)
		d.drill.restore(saved)
		d.Advance(10 * time.Second)
		restores := func(f client.StoryFilter) []api.Episode {
			s, err := d.leader().Story(d.t.Context(), f)
			d.must(s, err)
			return slices.DeleteFunc(s.Episodes, func(e api.Episode) bool { return e.Tag != "restore" })
		}
		d.says(fmt.Sprint(restores(client.StoryFilter{})), "snapshot was restored", "a new copy")
		for _, f := range []client.StoryFilter{{Since: "2s"}, {Until: "13s"}} {
			if got := restores(f); len(got) > 0 {
				d.t.Errorf("%+v has %+v", f, got)
			}
		}
	})
}
