package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// databases is a cluster of one voter, and of machines with adapters from number 2 on.
type databases struct {
	*stores
	drill    *drill
	machines []int
}

// withDatabases runs a test.
func withDatabases(t *testing.T, machines int, test func(d *databases)) {
	skipShort(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &databases{
			stores: &stores{t: t, fleet: memstore.New(func(err error) { t.Error(err) })},
			drill:  &drill{t: t, dirs: map[int]string{}, alone: 1},
		}
		configure := func(i int, cfg *agent.Config) {
			d.drill.dirs[i] = cfg.DataDir
			if i == d.drill.alone {
				cfg.BootstrapExpect = 1
				cfg.Join = nil
				return
			}
			cfg.Adapter = d.fleet.Adapter(placement.NodeID(cfg.Node))
		}
		d.Cluster = testcluster.Start(t, testcluster.Options{
			Nodes: 1 + machines, NonVoters: machines, Config: configure,
		})
		d.drill.Cluster = d.Cluster
		d.machines = d.Nodes()[1:]
		test(d)
	})
}

// withEachAdapter runs a test without the optional steps, and with them.
func withEachAdapter(t *testing.T, machines int, test func(d *databases, optional bool)) {
	t.Parallel()
	for _, optional := range []bool{false, true} {
		t.Run(fmt.Sprint("optional steps=", optional), func(t *testing.T) {
			withDatabases(t, machines, func(d *databases) {
				d.fleet.Announce(holder.Features{Stop: optional, SetAside: optional})
				test(d, optional)
			})
		})
	}
}

func (d *databases) leader() *client.Client { return d.Client(d.WaitLeader()) }

// confirm waits until a chain confirms a write, and returns its number.
func (d *databases) confirm(chain placement.ChainID) uint64 {
	d.t.Helper()
	d.WaitFor("a write is confirmed", time.Minute, func() bool { return d.fleet.Write(chain) })
	return slices.Max(d.fleet.Served(chain))
}

// serves waits until a chain takes writes, and reports whether it has an earlier one.
func (d *databases) serves(chain placement.ChainID, write uint64) bool {
	d.t.Helper()
	d.confirm(chain)
	return slices.Contains(d.fleet.Served(chain), write)
}

func (d *databases) wantServed(chain placement.ChainID, write uint64) {
	d.t.Helper()
	if !d.serves(chain, write) {
		d.t.Fatalf("chain %s lacks the confirmed write %d", chain, write)
	}
}

// put creates a chain with one ack, and returns its first write.
func (d *databases) put(chain placement.ChainID, copies int, labels map[string]string) uint64 {
	d.t.Helper()
	d.must(d.leader().PutChain(d.t.Context(), string(chain), api.Spec{Desired: &copies, Acks: new(1), Labels: labels}))
	d.Settle()
	return d.confirm(chain)
}

// grant grants a chain as soon as that is possible, and returns the preview.
func (d *databases) grant(chain string) (preview string) {
	d.t.Helper()
	d.WaitFor("chain "+chain+" can be granted", time.Minute, func() bool {
		d.Advance(time.Second)
		_, err := d.leader().Grant(d.t.Context(), chain, api.GrantRequest{})
		preview = fmt.Sprint(err)
		return strings.Contains(preview, "would lead")
	})
	d.must(d.leader().Grant(d.t.Context(), chain, api.GrantRequest{AllowDataLoss: true, Reason: "test"}))
	return preview
}

// awaitCopies waits until the machines have so many copies of some data of db, all with one role.
func (d *databases) awaitCopies(data string, count int, role holder.Role) {
	d.t.Helper()
	d.WaitFor(fmt.Sprintf("%d copies of %s are %s", count, data, role), time.Minute, func() bool {
		var roles []holder.Role
		for _, i := range d.machines {
			if has := d.fleet.Copies(d.ID(i))[holder.Replica{Chain: db, ID: data}]; has != "" {
				roles = append(roles, has)
			}
		}
		return slices.Equal(roles, slices.Repeat([]holder.Role{role}, count))
	})
}

// awaitVersion waits until db has a version in that state on so many nodes, and returns it.
func (d *databases) awaitVersion(state string, nodes int) (found api.Version) {
	d.t.Helper()
	d.WaitFor("a version is "+state, time.Minute, func() bool {
		d.Advance(200 * time.Millisecond)
		l, err := d.leader().Versions(d.t.Context(), db)
		d.must(l, err)
		return slices.ContainsFunc(l.Versions, func(v api.Version) bool {
			found = v
			return v.State == state && len(v.Nodes) == nodes
		})
	})
	return found
}

// loseEveryLog stops all nodes, and founds a new cluster, which some machines join.
func (d *databases) loseEveryLog(joining []int) {
	d.t.Helper()
	for _, i := range d.Nodes() {
		if d.Running(i) {
			d.powerOff(i)
		}
		d.set(i, 0)
	}
	d.Allow("one-cluster")
	d.drill.alone = d.Len() + 1
	d.drill.waitListed(d.Add())
	d.drill.rejoin(joining)
}

// moveAway drains the machines of db, which has two copies. It returns them, and its new ones.
func (d *databases) moveAway() (from, to []int) {
	d.t.Helper()
	from = d.members()
	for _, i := range from {
		d.must(d.leader().Drain(d.t.Context(), string(d.ID(i)), 0, "test"))
	}
	d.WaitFor("the machines are empty", 5*time.Minute, func() bool {
		return len(d.fleet.Copies(d.ID(from[0])))+len(d.fleet.Copies(d.ID(from[1]))) == 0
	})
	return from, d.members()
}

// Since the snapshot, one database has moved, one was created, and one was created again. All come back.
func TestR9EveryLogLost(t *testing.T) {
	withDatabases(t, 4, func(d *databases) {
		d.put(db, 2, nil)
		d.put("again", 2, nil)
		_, saved := d.drill.snapshot()
		d.must(d.leader().PurgeChain(d.t.Context(), "again", "test"))
		d.moveAway()
		writes := map[placement.ChainID]uint64{
			db: d.confirm(db), "again": d.put("again", 2, nil), "new": d.put("new", 2, nil),
		}

		d.loseEveryLog(d.machines)
		d.drill.restore(saved, client.Foreign())
		d.WaitFor("the guard ends", time.Minute, func() bool { return d.View(d.WaitLeader()).RestoreGuard == nil })
		d.must(d.leader().AdoptChains(d.t.Context(), api.AdoptRequest{}))
		for chain, write := range writes {
			d.grant(string(chain))
			d.wantServed(chain, write)
		}
		d.Settle()
		if n := d.View(d.WaitLeader()).OrphanCount(); n > 0 {
			d.t.Errorf("%d orphans are left", n)
		}
	})
}

// Without any snapshot, a new chain adopts the database. Its tokens exceed those in the data.
func TestR9NoSnapshot(t *testing.T) {
	withDatabases(t, 2, func(d *databases) {
		write := d.put(db, 2, nil)
		token := d.owner().Token
		d.loseEveryLog(d.machines)
		_, err := d.leader().PutChain(d.t.Context(), db, api.Spec{})
		if !strings.Contains(fmt.Sprint(err), "--acks") {
			d.t.Fatalf("creating it without acks returned %v", err)
		}
		d.must(d.leader().PutChain(d.t.Context(), db, api.Spec{Desired: new(2), Acks: new(1)}))
		d.grant(db)
		d.wantServed(db, write)
		if now := d.View(d.WaitLeader()).Owner(db).Token; now <= token {
			d.t.Errorf("token %d follows %d", now, token)
		}
	})
}

// The operator grants an empty copy before the machines with the data have joined. Their copies are kept
// and reported, and a revert brings the data back.
func TestR10DataJoinsLate(t *testing.T) {
	withDatabases(t, 4, func(d *databases) {
		d.put(db, 2, nil)
		_, saved := d.drill.snapshot()
		empty, full := d.moveAway()
		write := d.confirm(db)
		d.loseEveryLog(empty)
		d.drill.restore(saved, client.Foreign())
		if preview := d.grant(db); !strings.Contains(preview, "an empty copy") {
			d.t.Errorf("the preview is %q", preview)
		}
		d.confirm(db)

		d.drill.rejoin(full)
		kept := d.awaitVersion("left-behind", 2)
		d.Settle()
		o, err := d.leader().Status(d.t.Context())
		d.must(o, err)
		if !slices.ContainsFunc(o.Findings, func(f api.Finding) bool { return f.Kind == "copies-left-behind" }) {
			d.t.Errorf("the findings are %+v", o.Findings)
		}
		d.must(d.leader().RevertChain(d.t.Context(), db, string(kept.SHA256), "test"))
		d.grant(db)
		d.wantServed(db, write)
		d.awaitVersion("replaced", 2)
	})
}

// Both members with the last write are away, and the operator grants the third. They return, and are set
// aside if the adapter can do that. Otherwise the preview has said that they are overwritten.
func TestR10MembersReturn(t *testing.T) {
	withEachAdapter(t, 3, func(d *databases, optional bool) {
		lagging := d.members(d.create(3, 1))[0]
		d.set(lagging, memstore.Lagging)
		write := d.confirm(db)
		away := d.members(lagging)
		for _, i := range away {
			d.powerOff(i)
		}
		d.set(lagging, 0)
		fate := map[bool]string{false: "overwritten", true: "kept"}[optional]
		want := fmt.Sprintf("%s, %s would be %s", d.ID(away[0]), d.ID(away[1]), fate)
		if preview := d.grant(db); !strings.Contains(preview, want) {
			d.t.Errorf("the preview lacks %q: %s", want, preview)
		}
		for _, i := range away {
			d.powerOn(i)
		}
		d.whole(3)
		if !optional {
			return
		}
		kept := d.awaitVersion("left-behind", 2)
		d.must(d.leader().RevertChain(d.t.Context(), db, string(kept.SHA256), "test"))
		d.grant(db)
		d.wantServed(db, write)
		d.whole(3)
	})
}

// A deleted database locks its clients out, and returns without a grant: at once, from a snapshot, and
// without its primary, when the replica that lags must not win. Its grace ends it.
func TestR10Undelete(t *testing.T) {
	withEachAdapter(t, 3, func(d *databases, optional bool) {
		ctx := d.t.Context()
		write := d.put(db, 3, nil)
		data := d.owner().Replication.ID
		_, saved := d.drill.snapshot()
		kept := map[bool]holder.Role{false: holder.RoleSealed, true: holder.RoleStopped}[optional]

		d.must(d.leader().DeleteChain(ctx, db, "test"))
		d.must(d.leader().UndeleteChain(ctx, db, "test"))
		d.Settle()
		d.wantServed(db, write)

		d.must(d.leader().DeleteChain(ctx, db, "test"))
		d.awaitCopies(data, 3, kept)
		d.drill.restore(saved)
		d.wantServed(db, write)

		d.Settle()
		primary := d.whole(3)
		lagging := d.members(primary)[0]
		d.set(lagging, memstore.Lagging)
		write = d.confirm(db)
		d.must(d.leader().DeleteChain(ctx, db, "test"))
		d.awaitCopies(data, 3, kept)
		d.powerOff(primary)
		d.set(lagging, 0)
		d.must(d.leader().UndeleteChain(ctx, db, "test"))
		d.wantServed(db, write)

		d.must(d.leader().PatchConfig(ctx, map[string]any{"delete_grace": "5s"}))
		d.must(d.leader().DeleteChain(ctx, db, "test"))
		d.powerOn(primary)
		d.awaitCopies(data, 0, "")
	})
}

// A deleted database whose servers cannot be stopped gives way to a chain with its port, and to no other.
// One that is stopped stays until it is purged.
func TestR10GivesWay(t *testing.T) {
	withEachAdapter(t, 2, func(d *databases, optional bool) {
		ctx := d.t.Context()
		port := map[string]string{"port": "6400"}
		d.put(db, 2, port)
		data := d.owner().Replication.ID
		d.must(d.leader().DeleteChain(ctx, db, "test"))
		d.put("other", 2, map[string]string{"port": "6401"})
		d.awaitVersion("deleted", 2)

		d.put("rival", 2, port)
		if optional {
			d.awaitCopies(data, 2, holder.RoleStopped)
			d.must(d.leader().PurgeChain(ctx, db, "test"))
		}
		d.awaitCopies(data, 0, "")
		if _, err := d.leader().UndeleteChain(ctx, db, "test"); err == nil {
			d.t.Error("the chain has come back without data")
		}
	})
}
