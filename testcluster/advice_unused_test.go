package testcluster_test

import "testing"

// A database is created anew before its old nodes join. The status advises what brings their data back.
func TestAdviceOnUnusedData(t *testing.T) {
	withDatabases(t, 4, func(d *databases) {
		write := d.put(db, 2, nil)
		empty, full := d.moveAway()
		d.loseEveryLog(empty)
		d.put(db, 2, nil)
		d.drill.rejoin(full)
		old := d.awaitVersion("foreign", 2)
		d.says(d.finding("data-unused"), "warning", "chain versions "+db, "revert", "grant")
		if found := d.finding("orphans"); found != "" {
			d.t.Errorf("nothing can be adopted, but the status says %q", found)
		}

		d.must(d.leader().RevertChain(d.t.Context(), db, string(old.SHA256), "test"))
		d.grant(db)
		d.wantServed(db, write)
		if found := d.finding("data-unused"); found != "" {
			d.t.Errorf("the status still says %q", found)
		}
	})
}
