package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// withShop runs a test on three nodes. CHAIN is owned and has the content "first" on n1. DIR and FILE
// have it so. A level of 0 is the newest.
func withShop(t *testing.T, level int, test func(x *cell)) {
	synctest.Test(t, func(t *testing.T) {
		x := &cell{console: startConsole(t, testcluster.Options{
			NonVoters: 2, Zones: []string{"a"},
			Config: func(_ int, cfg *agent.Config) { cfg.FeatureLevelMax = level },
		})}
		x.words["CHAIN"] = "shop"
		x.all("node cordon n2", "node cordon n3", "chain create --desired 1 --file - < c1\nc2\nc3",
			"content put CHAIN - --desired 1 < first", "chain update CHAIN --owned")
		x.serves()
		x.all("backup save DIR", "snapshot save FILE")
		test(x)
	})
}

func (c *console) all(lines ...string) {
	c.t.Helper()
	for _, line := range lines {
		c.do(line)
	}
}

// killAfter runs a command whose process dies after so many writes. It reports whether that has cut it short.
func (c *console) killAfter(writes int, line string) bool {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	var sent atomic.Int64
	c.request = func(r *http.Request) error {
		if sent.Load() >= int64(writes) {
			cancel()
			return errors.New("killed")
		}
		if r.Method != http.MethodGet {
			sent.Add(1)
		}
		return nil
	}
	r := c.try(ctx, line+" --timeout 1s")
	c.request = func(*http.Request) error { return nil }
	c.check(r.code == kit.ExitDone || ctx.Err() != nil, "%s: %s", line, r.err)
	return r.code != kit.ExitDone
}

// A procedure that is killed after any of its writes must end when it is repeated, although the state is
// above its quota. It must leave every hold in force, and be in the audit.
func TestProceduresCanBeRepeated(t *testing.T) {
	has := func(content string) func(*cell) {
		return func(x *cell) {
			x.serves()
			x.do("content get CHAIN", content)
			x.check(!x.owner().Vacant(), "the chain has no owner")
		}
	}
	after := func(lines ...string) func(*cell) { return func(x *cell) { x.all(lines...) } }
	overwrite := func(x *cell) { x.write("second") }
	for _, p := range []struct {
		line, act    string
		before, done func(*cell)
	}{
		{restoreChain, "restore-chain", overwrite, has("first")},
		{restoreSnapshot, "restore-snapshot", overwrite, has("second")},
		{"chain revert CHAIN --to " + sumOf([]byte("second"))[:8], "revert-chain", func(x *cell) {
			overwrite(x)
			x.do(restoreChain)
			x.Settle()
		}, has("second")},
		{
			"chain undelete --prefix c", "undelete-chain",
			after("chain delete c1 --reason test"), shows("chain show c1"),
		},
		{
			"chain unpin c1", "pin-chain",
			after("chain pin c1", "chain pin c1 --for 1h"), shows("chain show c1 -o json", `"eager"`),
		},
		{"node drain n2 --wait", "set-eligibility", after(), shows("node show n2", "drained")},
		{"node maintenance n2 --wait", "start-maintenance", after(), shows("node show n2", "maintenance")},
		{"plan apply PLAN --weight n2=0.5", "set-weight", after(), shows("node show n2", "0.5")},
		{"pool delete p", "delete-pool", after("pool create p --slots 2"), refuses("pool show p")},
	} {
		t.Run(p.act, func(t *testing.T) {
			for writes, cut := 1, true; cut && !t.Failed(); writes++ {
				withShop(t, 0, func(x *cell) {
					p.before(x)
					x.all("chain pin CHAIN", "chain pin CHAIN --for 1h", "node maintenance n3", "freeze --for 1h")
					x.fillQuota()
					var plan api.Plan
					x.decode("plan --weight n2=0.5", &plan)
					x.words["PLAN"] = string(plan.ID)
					line := p.line + " --reason because"
					cut = x.killAfter(writes, line)
					if cut {
						x.do(line)
					}
					p.done(x)
					v := x.state()
					x.check(v.Freeze != nil, "the freeze has ended")
					x.check(x.chain().Spec.Policy == placement.PolicyPinned, "the pin has ended")
					x.check(x.chain().PinnedUntil > v.Now, "the timed pin has ended")
					x.check(v.Node("n3").Absent(), "the maintenance has ended")
					x.check(v.Node("n3").Eligibility == placement.Cordoned, "the cordon has ended")
					x.do("audit -o wide --limit 2", p.act, "because")
				})
			}
		})
	}
}

// The restore of a cluster must not end a freeze. Killed after any write, it must end when it is
// repeated, although the backup is above its own quota.
func TestClusterRestoreCanBeRepeated(t *testing.T) {
	dir := t.TempDir()
	withShop(t, 0, func(x *cell) {
		x.fillQuota()
		x.all("config set content_size_max=2", "backup save "+dir)
	})
	for writes, cut := 1, true; cut && !t.Failed(); writes++ {
		synctest.Test(t, func(t *testing.T) {
			c := startConsole(t, testcluster.Options{Nodes: 1})
			line := "backup restore " + dir + " --confirm CLUSTER --reason fire"
			c.do("freeze")
			c.fails("backup restore "+dir, "state_quota auto ->", "would set content_size_max to 5")
			cut = c.killAfter(writes, line)
			if cut {
				c.do(line)
			}
			c.do("content get shop", "first")
			c.check(c.state().Freeze != nil, "the freeze has ended")
			c.check(c.state().Config.ContentSizeMax == 2, "a setting stays changed")
			c.do("audit -o wide", "restore-snapshot", "restore of backup", "fire")
			c.fails(line, "has ended")
		})
	}
}

// If the quota would refuse a later step, the restore of a chain and its preview must fail before the first.
func TestRestoreChainChecksQuotaFirst(t *testing.T) {
	for name, c := range map[string]struct {
		level  int
		before []string
	}{
		"an older level": {11, nil},
		"a larger spec": {0, []string{
			"chain update CHAIN --label a=b", "backup save DIR", "chain update CHAIN --reset label",
		}},
		"a deleted chain": {0, []string{"chain delete CHAIN --reason test"}},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, c.level, func(x *cell) {
				x.all(c.before...)
				x.fillQuota()
				x.fails("backup restore DIR --chain CHAIN", "nothing was changed", "quota")
				x.fails(restoreChain, "nothing was changed", "quota")
				x.all("config set state_quota=off", restoreChain)
				x.WaitOwner("shop")
			})
		})
	}
}

// A pin that arrives in the middle of a restore stays, and the chain gets its owner back.
func TestRestoreChainMeetsAnotherChange(t *testing.T) {
	withShop(t, 0, func(x *cell) {
		x.write("second")
		x.request = func(r *http.Request) (err error) {
			if r.Method == http.MethodPut && r.URL.Path == "/v1/chains/shop/content" {
				_, err = x.Client(1).PutChain(r.Context(), "shop", api.Spec{Desired: new(1), Policy: "pinned"})
			}
			return err
		}
		x.expect(false, restoreChain, []string{"repeat the command"})
		x.WaitOwner("shop")
		x.check(x.chain().Spec.Policy == placement.PolicyPinned, "the pin has ended")
	})
}

// The preview of a restore must name each of its side effects, and change nothing.
func TestPreviewsNameSideEffects(t *testing.T) {
	withShop(t, 0, func(x *cell) {
		x.write("second")
		x.all("chain update CHAIN --desired 2", "chain update c1 --owned", "chain pin CHAIN",
			"config set delete_grace=0s", "pool create p --slots 2")
		x.WaitOwner("c1")
		x.do("freeze")
		x.fails("backup restore DIR --chain CHAIN", "would end the ownership of node n1",
			"would change its spec: desired 2 -> 1", "would leave the chain pinned", "would erase the replaced")
		x.fails("snapshot restore FILE", "delete_grace 0s -> 24h", "2 chains would change, in: desired, owned",
			"1 chain would want fewer copies", "1 owner would have to yield", "workers stopped: p",
			"2 chains of pools would be deleted", "in force: the freeze, the pin of 1 chain")
	})
}

// The clock of an older cluster is ahead. Restoring its snapshot must not use up the time of any hold.
func TestHoldsOutlastForeignSnapshot(t *testing.T) {
	file := t.TempDir() + "/file"
	withShop(t, 0, func(x *cell) {
		x.Advance(30 * time.Second)
		x.all("chain create late", "snapshot save "+file)
	})
	withShop(t, 0, func(x *cell) {
		x.do("config set repair_pause_max=10s")
		x.Kill(2)
		x.Kill(3)
		x.until("repair is paused", func() bool { return x.state().RepairPause != nil })
		x.all("freeze --for 10s", "chain pin CHAIN --for 10s", "node maintenance n3 --for 10s")
		x.all("snapshot restore --foreign --confirm CLUSTER "+file, "chain create next")
		v := x.state()
		x.check(v.Freeze != nil && v.RepairPause != nil, "freeze %v, pause %v", v.Freeze, v.RepairPause)
		x.check(v.Node("n3").Absent() && x.chain().PinnedUntil > v.Now, "the maintenance or the pin has ended")
	})
}

// The previews of an adoption and of a list must leave out the chains that the quota then refuses.
func TestPreviewsCheckQuota(t *testing.T) {
	roomForOne := func(x *cell) {
		x.do(fmt.Sprint("config set state_quota=", x.state().Size().Bytes*(2*x.count()+3)/(2*x.count())))
	}
	withShop(t, 0, func(x *cell) {
		roomForOne(x)
		const list = " --desired 1 --file - < c1\nz\ny\nx"
		x.do("chain create --dry-run"+list, "new 1 ", "existing 1 ", "refused 2 quota-exceeded: y, x", "state_quota")
		x.expect(false, "chain create"+list, []string{"created 1 ", "refused 2 quota-exceeded: y, x"})
	})
	withShop(t, 0, func(x *cell) {
		x.all("content put a1 - --desired 1 < one", "content put a2 - --desired 1 < two")
		x.Settle()
		x.restore()
		roomForOne(x)
		x.do("chain adopt --dry-run", "left out 1 chain above the quota", "a2 on n1", "1 chain would be created")
		x.expect(false, "chain adopt", []string{"Created 1 chain", "left out 1 of 2", "quota-exceeded"})
	})
}

func (x *cell) count() int64 { return int64(x.state().Chains.Len()) }

// A database has the id of a slot of the snapshot. The preview must name the refusal, and the refusal
// must not cost the leader its term.
func TestRestoreRefusesDatabaseInSlotFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startRow(t, isAcked)
		x.words["CHAIN"] = "p-0"
		x.all("pool create p --slots 1", "snapshot save FILE", "pool delete p --reason test")
		x.until("the pool is gone", func() bool { return x.state().Pool("p") == nil })
		x.do("chain create CHAIN --acks 1")
		x.serves()
		x.fails("snapshot restore FILE", "cannot be restored: chain p-0 has acks")
		x.fails(restoreSnapshot, "pool p of the snapshot reserves", "(invalid)")
	})
}

// The restore of a chain is killed after each write. Status must name the chain until it is repeated.
func TestStatusFindsUnfinishedRestore(t *testing.T) {
	const finding = "The restore of shop has not finished"
	for name, before := range map[string][]string{
		"owned":          {},
		"deleted":        {"chain delete CHAIN --reason test"},
		"owned only now": {"chain update CHAIN --owned=false", "backup save DIR", "chain update CHAIN --owned"},
		"never owned":    {"chain update CHAIN --owned=false", "backup save DIR", "chain delete CHAIN --reason test"},
	} {
		t.Run(name, func(t *testing.T) {
			for writes, cut := 1, true; cut && !t.Failed(); writes++ {
				withShop(t, 0, func(x *cell) {
					x.all(before...)
					cut = x.killAfter(writes, restoreChain)
					if cut {
						x.do("status", finding, "--chain shop")
						x.killAfter(1, restoreChain)
						x.do("status", finding)
						x.do(restoreChain)
					}
					x.check(!strings.Contains(x.do("status").out, finding), "the finding stays")
				})
			}
		})
	}
}

// A freeze is no obstacle to the restore of a backup without contents either.
func TestFrozenClusterTakesBackupWithoutContents(t *testing.T) {
	dir := t.TempDir() + "/backup"
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.all("pool create p --slots 2", "chain create empty --desired 1", "backup save "+dir)
	})
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.all("freeze", "backup restore "+dir+" --confirm CLUSTER")
		c.check(c.state().Chains.Len() == 3, "there are %d chains", c.state().Chains.Len())
		c.check(c.state().Freeze != nil, "the freeze has ended")
	})
}

// An upload removes a stuck copy that it does not need. The drain must say so, and only of such a copy.
func TestDrainSaysWhatUploadRemoves(t *testing.T) {
	const warning = "an upload may remove it"
	synctest.Test(t, func(t *testing.T) {
		x := &cell{console: startConsole(t, testcluster.Options{NonVoters: 2, Zones: []string{"a"}})}
		x.words["CHAIN"] = "shop"
		x.all("content put CHAIN - --desired 3 < first", "content put other - --desired 1 < first")
		x.serves()
		x.do("config set write_copies=3")
		said := x.try(t.Context(), "plan --drain n3").out
		x.check(!strings.Contains(said, "upload"), "every upload needs the copy: %s", said)
		x.do("config set write_copies=2")
		x.do("plan --drain n3", warning)
		x.do("chain move other --to n3")
		x.Settle()
		x.do("node drain n3", warning)
		x.do("node show n3", warning)
		x.write("second")
		x.until("the copy leaves", func() bool { return !x.on("n3") })
	})
}

// A restore gives a chain that was created again its deleted content. The preview must say so.
func TestPreviewNamesReplacedContent(t *testing.T) {
	withShop(t, 0, func(x *cell) {
		x.all("chain delete CHAIN --reason test", "content put CHAIN - --desired 1 < second")
		x.fails("snapshot restore FILE", "the present one would be kept for delete_grace: shop")
	})
}

// Whatever may cost a deleted database its copies must say so: a restore or a new chain that needs its
// port, and the removal of a node.
func TestCommandsNameKeptDataThatTheyEndanger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startRow(t, isAcked)
		create := func(id string) {
			x.words["CHAIN"] = id
			x.do("chain create CHAIN --acks 1 --label port=6402")
			x.serves()
		}
		create("old")
		x.all("snapshot save FILE", "chain delete old --purge --reason test")
		x.Settle()
		create("new")
		x.words["HOLDER"] = string(x.chain().Holders[0].Node)
		x.do("chain delete new --reason test")
		x.Settle()
		x.fails("snapshot restore FILE", "a restored chain has their id or port label: new")
		x.do("node drain HOLDER --wait", "keeps deleted or replaced data of 1 chain")
		x.do("node remove HOLDER", "with its deleted or replaced data of 1 chain")
		x.do("chain create third --acks 1 --label port=6402", "erases the kept data of chain new")
	})
}
