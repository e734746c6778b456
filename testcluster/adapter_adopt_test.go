package testcluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// specOf returns the spec that a chain has now.
func (d *databases) specOf(chain string) api.Spec {
	d.t.Helper()
	c, err := d.leader().Chain(d.t.Context(), chain)
	d.must(c, err)
	return c.Spec
}

// recordsOn returns the files in which a machine has recorded specs.
func (d *databases) recordsOn(i int) []string {
	d.t.Helper()
	files, err := filepath.Glob(filepath.Join(d.drill.dirs[i], "specs", "*"))
	d.must(files, err)
	return files
}

// damageRecords changes the port in each record of a machine.
func (d *databases) damageRecords(i int) {
	d.t.Helper()
	for _, file := range d.recordsOn(i) {
		data, err := os.ReadFile(file)
		d.must(data, err)
		d.drill.must(os.WriteFile(file, []byte(strings.Replace(string(data), `"7001"`, `"7009"`, 1)), 0o600))
	}
}

// wantAdoption checks the port, "" without a record, and the warning of each chain that a request adopts.
func (d *databases) wantAdoption(r api.AdoptRequest, portsAndWarnings ...string) {
	d.t.Helper()
	adoption, err := d.leader().AdoptChains(d.t.Context(), r)
	d.must(adoption, err)
	if 2*len(adoption.Chains) != len(portsAndWarnings) {
		d.t.Fatalf("the chains are %+v", adoption.Chains)
	}
	for i, c := range adoption.Chains {
		port, warning := portsAndWarnings[2*i], portsAndWarnings[2*i+1]
		if c.Code != "" || (c.Spec == nil) != (port == "") || (c.Spec != nil && c.Spec.Labels["port"] != port) {
			d.t.Errorf("want port %q, got %+v with the spec %+v", port, c, c.Spec)
		}
		if len(c.Warnings) != min(len(warning), 1) || !strings.Contains(strings.Join(c.Warnings, ""), warning) {
			d.t.Errorf("chain %s has the warnings %q, want %q", c.ID, c.Warnings, warning)
		}
	}
}

func onPort(port string) map[string]string { return map[string]string{"port": port} }

// An adopted database has its last spec again, although one node was away when it changed.
func TestAdoptedDatabaseHasItsLastSpec(t *testing.T) {
	withDatabases(t, 3, func(d *databases) {
		ctx := d.t.Context()
		spec := api.Spec{Desired: new(3), Acks: new(2), Labels: onPort("7001")}
		d.must(d.leader().PutChain(ctx, db, spec))
		d.Settle()
		write := d.confirm(db)

		d.powerOff(d.machines[0])
		spec = api.Spec{
			Desired: new(4), Acks: new(2), OnSilence: "continue", Labels: map[string]string{"port": "7002", "team": "a"},
			SizeBytes: new(int64(1000)), Weight: new(2.5), Policy: "lazy", Require: []string{"disk!=tape"},
			Cooldown: new(api.Duration(time.Hour)), Uses: map[string]float64{"cpu": 0.5},
		}
		d.must(d.leader().PutChain(ctx, db, spec))
		want := d.specOf(db)
		d.Advance(time.Second)

		d.loseEveryLog(d.machines)
		d.must(d.leader().AdoptChains(ctx, api.AdoptRequest{}))
		if diff := cmp.Diff(want, d.specOf(db)); diff != "" {
			d.t.Fatal(diff)
		}
		d.grant(db)
		d.wantServed(db, write)
	})
}

// What the operator gives replaces the record, and the rest of the spec stays valid.
func TestAdoptionTakesWhatIsGiven(t *testing.T) {
	withDatabases(t, 3, func(d *databases) {
		ctx := d.t.Context()
		for _, chain := range []string{"created", "fewer", "single"} {
			spec := api.Spec{MinReady: new(3), Acks: new(2), OnSilence: "continue", Labels: onPort(chain)}
			d.must(d.leader().PutChain(ctx, chain, spec))
		}
		d.Settle()
		d.loseEveryLog(d.machines)

		d.must(d.leader().PutChain(ctx, "created", api.Spec{Acks: new(1), Labels: onPort("other")}))
		d.wantAdoption(api.AdoptRequest{Prefix: "fewer", Desired: new(2)}, "fewer", "its acks need 3 copies")
		d.wantAdoption(api.AdoptRequest{Desired: new(1), Acks: new(0)}, "single", "")
		if s := d.specOf("created"); *s.Acks != 1 || s.Labels["port"] != "other" || s.OnSilence != "" {
			d.t.Errorf("the created chain has the spec %+v", s)
		}
		if s := d.specOf("fewer"); *s.Acks != 2 || *s.Desired != 3 {
			d.t.Errorf("with too few copies, acks is %d and desired %d", *s.Acks, *s.Desired)
		}
		if s := d.specOf("single"); *s.Acks != 0 || *s.Desired != 1 {
			d.t.Errorf("with one copy, acks is %d and desired %d", *s.Acks, *s.Desired)
		}
	})
}

// Adoption names a chain that has the same port: a new one, or one that is adopted, too.
func TestAdoptionNamesTakenPort(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		d.put("a", 2, onPort("7001"))
		d.put("b", 2, onPort("7002"))
		d.put("c", 2, onPort("7002"))
		d.loseEveryLog(d.machines)
		d.put("new", 2, onPort("7001"))
		d.wantAdoption(api.AdoptRequest{DryRun: true},
			"7001", "chain new has port 7001 on node n2", "7002", "", "7002", "chain b has port 7002 on node n2")
	})
}

// A damaged record stops no node, and is not believed. Adoption then takes that of another node, says which
// node it cannot ask, and works without any.
func TestAdoptionWithoutRecords(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		write := d.put(db, 2, onPort("7001"))
		d.damageRecords(d.machines[0])
		d.loseEveryLog(d.machines)
		d.wantAdoption(api.AdoptRequest{DryRun: true}, "7001", "")

		d.powerOff(d.machines[1])
		d.wantAdoption(api.AdoptRequest{DryRun: true}, "", "node n3 may know a newer spec")

		d.damageRecords(d.machines[1])
		d.powerOn(d.machines[1])
		d.drill.waitListed(d.machines[1])
		d.wantAdoption(api.AdoptRequest{}, "", "")
		d.grant(db)
		d.wantServed(db, write)
	})
}

// A node writes the records that it lacks, as after an upgrade, and removes each with its copy.
func TestRecordsFollowCopies(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		i := d.machines[0]
		awaitRecords := func(n int) {
			d.t.Helper()
			d.WaitFor("each copy has a record", time.Minute, func() bool {
				return len(d.recordsOn(i)) == n && len(d.fleet.Copies(d.ID(i))) == n
			})
		}
		chains := []placement.ChainID{"deleted", "live"}
		for _, chain := range chains {
			d.put(chain, 2, nil)
		}
		d.must(d.leader().DeleteChain(d.t.Context(), "deleted", "test"))
		d.Settle()
		d.powerOff(i)
		d.drill.must(os.RemoveAll(filepath.Join(d.drill.dirs[i], "specs")))
		d.powerOn(i)
		awaitRecords(2)
		for n, chain := range chains {
			d.must(d.leader().PurgeChain(d.t.Context(), string(chain), "test"))
			awaitRecords(1 - n)
		}
	})
}

// Records stay while an adapter lists no copy at all, since it may have been started without its disk.
func TestRecordsOutlastMissingDisk(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		d.put(db, 2, nil)
		i := d.machines[0]
		d.loseEveryLog(nil)
		d.fleet.Wipe(d.ID(i))
		d.drill.rejoin([]int{i})
		d.Advance(time.Minute)
		if files := d.recordsOn(i); len(files) != 1 {
			d.t.Errorf("the records are %q", files)
		}
	})
}

// One node has missed a whole cluster. Adoption says that it knows another spec, and takes that if asked to.
func TestAdoptionWithRecordsOfTwoClusters(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		d.put(db, 2, onPort("7001"))
		d.loseEveryLog(d.machines[1:])
		d.must(d.leader().PutChain(d.t.Context(), db, api.Spec{Acks: new(1), Labels: onPort("7002")}))
		d.Advance(time.Second)
		d.loseEveryLog(d.machines)
		d.wantAdoption(api.AdoptRequest{DryRun: true}, "7002", "add --node n2")
		d.wantAdoption(api.AdoptRequest{Node: "n2"}, "7001", "add --node n3")
	})
}
