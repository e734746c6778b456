package cli

import (
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fieldColumns says what each field of a spec does to each kind of chain.
func fieldColumns() []column {
	// A chain of a pool refuses the fields that are about copies.
	ofCopies := func(field, value string, effect func(*cell)) column {
		flag := "--" + kit.FlagOf(field)
		return column{"spec " + field, cells{
			withCopies: effect,
			inPool:     refuses("chain update CHAIN "+flag+" "+value, flag, "a chain of pool p has none"),
		}}
	}
	// These count only in a pool that the scorer places.
	ofScores := func(field, value string) column {
		flag := "--" + field + " " + value
		return column{"spec " + field, cells{
			withCopies: holdsBack("chain update CHAIN "+flag, "chain update CHAIN --reset "+field),
			inPool: func(x *cell) {
				ignores(flag, field+" has no effect on a chain of pool p")(x)
				x.do("pool update p --placement scorer")
				defer x.do("pool update p --reset placement")
				x.check(!strings.Contains(x.do("chain update CHAIN "+flag).err, "Warning"), "it still warns")
			},
		}}
	}
	return []column{
		ofCopies("desired", "4", func(x *cell) {
			x.do("chain update CHAIN --desired 4")
			x.hasData()
			x.check(x.on("SPARE"), "no fourth copy")
		}),
		ofCopies("min_ready", "1", func(x *cell) {
			x.do("chain update CHAIN --min-ready 3")
			x.fails("node can-stop HOLDER", "CHAIN", "--min-ready")
		}),
		ofCopies("size_bytes", "1GiB", func(x *cell) {
			if x.kind&withContent != 0 {
				x.do("chain update CHAIN --size 2GiB", "Warning: size_bytes has no effect on a chain with content")
			}
			x.another("--size 2GiB")
			x.getsOnly(0)
		}),
		{"spec weight", cells{
			withCopies: func(x *cell) {
				x.do("chain update CHAIN --weight 7")
				load := x.state().Usage(x.node("HOLDER")).Weight
				x.check(load == 7*int64(placement.ScoreOne), "the node has the load %d", load)
			},
			inPool: func(x *cell) { // it outweighs all others, which leave its worker
				x.do("pool update p --cooldown 1s")
				defer x.do("pool update p --reset cooldown")
				x.do("chain create NEW FLAGS")
				x.do("chain create NEW-1 FLAGS")
				x.do("chain update CHAIN --weight 1000")
				defer x.do("chain update CHAIN --reset weight")
				x.until("the chain is alone", func() bool { return x.state().OwnedOn(x.owner().Node).Len() == 1 })
			},
		}},
		{"spec labels", cells{anyKind: func(x *cell) {
			x.do("chain update CHAIN --label team=blue")
			x.do("chain show CHAIN", "team=blue")
		}}},
		{"spec policy lazy", cells{
			withCopies: holdsBack("chain update CHAIN --policy lazy", "chain update CHAIN --policy eager"),
			inPool:     ignores("--policy lazy", "policy lazy has no effect on a chain of pool p"),
		}},
		ofScores("floor", "0.1"),
		ofScores("gap", "0.9"),
		{"spec cooldown", cells{inPool: func(x *cell) {
			x.do("chain update CHAIN --cooldown 1h", "cooldown 1h")
			x.check(x.state().PoolCooldown(x.chain().Spec) == time.Hour, "the cooldown is that of the pool")
		}, withCopies: func(x *cell) {
			x.do("chain update CHAIN --cooldown 1h")
			x.do("node weight HOLDER 0.4")
			x.leaves()
			var shown struct {
				Seconds float64 `json:"cooldown_remaining"`
			}
			x.decode("chain show CHAIN", &shown)
			x.check(shown.Seconds > 3000, "the cooldown lasts for %v s", shown.Seconds)
		}}},
		ofCopies("repair_delay", "1s", func(x *cell) {
			x.do("chain update CHAIN --repair-delay 1s")
			x.powerOff(x.node("HOLDER"))
			x.until("a repair", func() bool { return x.on("SPARE") })
		}),
		{"spec require", cells{
			withCopies: func(x *cell) {
				x.do("chain update CHAIN --require name!=HOLDER")
				x.leaves()
			},
			inPool: func(x *cell) {
				x.workers()
				x.do("chain update CHAIN --require node=OTHER")
				defer x.do("chain update CHAIN --reset require")
				x.goesTo("OTHER")
			},
		}},
		{"spec prefer", cells{
			withCopies: attracts("--prefer name=HOLDER"),
			inPool: func(x *cell) {
				for range 2 { // balance alone would give each worker one
					x.another("--prefer node=w1")
					x.goesTo("w1")
				}
			},
		}},
		ofCopies("near", "zone=a", func(x *cell) { // all nodes are near enough, so no copy moves
			x.do("chain update CHAIN --near name=HOLDER")
			x.do("chain explain CHAIN -o json", "to the nearest node with name=HOLDER")
		}),
		ofCopies("uses", "cpu=1", attracts("--use of_HOLDER=1")),
		ofCopies("spread", "none", func(x *cell) {
			x.check(x.zonesWith("") == 2, "the copies share a zone by default")
			x.check(x.zonesWith("--spread none") == 1, "the copies are spread")
		}),
		ofCopies("max_per_zone", "1", func(x *cell) {
			x.check(x.zonesWith("--spread none --max-per-zone 1") == 2, "the copies share a zone")
		}),
		ofCopies("isolate", "zone", func(x *cell) {
			x.another("--isolate zone", "It will lack copies")
			x.getsOnly(2)
		}),
		ofCopies("anti_affinity", "chain=other", func(x *cell) {
			first := string(x.id())
			x.another("--desired 1 --weight 9 --require name=SPARE") // so that balance would avoid that node
			x.serves()
			x.another("--desired 1 --anti-affinity chain=" + first)
			x.serves()
			x.check(x.on("SPARE"), "the copy is beside the other chain")
		}),
		ofCopies("colocate", "chain=other", func(x *cell) {
			x.another("--colocate chain=" + string(x.id()))
			x.serves()
			x.check(!x.on("SPARE"), "a copy is apart from the other chain")
		}),
		{"spec owned", cells{
			isStored | isExternal: func(x *cell) {
				x.do("chain update CHAIN --owned")
				x.do("chain owner CHAIN --wait 30s", ":80")
			},
			isOwned: func(x *cell) {
				x.do("chain update CHAIN --owned=false")
				x.until("the owner yields", func() bool { return x.owner().Vacant() })
			},
			inPool:  refuses("chain update CHAIN --owned=false", "a chain of a pool always has an owner"),
			isAcked: refuses("chain update CHAIN --owned=false", "a database always has an owner"),
		}},
		{"spec pool", cells{
			withCopies: refuses("chain update CHAIN --pool q", "is in no pool, and that never changes"),
			inPool:     refuses("chain update CHAIN --pool q", "is in pool p, and that never changes"),
		}},
		{"spec acks", cells{
			anyKind &^ isAcked: refuses("chain update CHAIN --acks 2", "without acks, and that never changes"),
			isAcked:            refuses("chain update CHAIN --acks 2", "with acks 1, and that never changes"),
		}},
		{"spec on_silence", cells{
			withCopies &^ isAcked: refuses("chain update CHAIN --on-silence continue", "--on-silence", "needs acks"),
			inPool:                refuses("chain update CHAIN --on-silence continue", "has that of its pool"),
			isAcked: func(x *cell) {
				x.do("chain update CHAIN --on-silence continue")
				x.do("chain update CHAIN --label team=blue")
				x.do("chain show CHAIN", "on_silence continue")
				x.check(x.owner().Replication.DirectTTL > 0, "its primary gets no direct renewals")
				x.do("chain update CHAIN --reset on-silence")
				x.check(!x.chain().Spec.Continues(), "the setting stays after a reset")
			},
		}},
	}
}

// ignores returns a cell in which a setting is accepted with a warning, on every way to give it.
func ignores(flags, warning string) func(*cell) {
	return func(x *cell) {
		x.do("chain update CHAIN "+flags, "Warning: "+warning)
		x.do("chain create NEW FLAGS "+flags, "Warning: "+warning)
		x.do("chain create FLAGS --file - "+flags+" < NEW-1", "Warning: "+warning)
		var answer api.Chain
		x.decode("chain update CHAIN "+flags, &answer)
		warned := strings.Join(answer.Warnings, "; ")
		x.check(strings.Contains(warned, warning), "the API warns of %q", warned)
	}
}

// attracts returns a cell in which a new copy goes to HOLDER, although SPARE is emptier.
func attracts(flags string) func(*cell) {
	return func(x *cell) {
		x.another("--desired 1 " + flags)
		x.serves()
		x.check(x.on("HOLDER"), "the copy is on %s", x.chain().Holders[0].Node)
	}
}

// getsOnly fails unless a new chain gets exactly so many holders.
func (x *cell) getsOnly(holders int) {
	x.until("it has holders", func() bool { return len(x.chain().Holders) >= holders })
	x.Advance(1500 * time.Millisecond)
	x.check(len(x.chain().Holders) == holders, "the chain has the holders %+v", x.chain().Holders)
}

// zonesWith returns in how many zones two new copies are that prefer the same one.
func (x *cell) zonesWith(flags string) int {
	x.another("--desired 2 --prefer zone=b " + flags)
	x.serves()
	zones := map[string]bool{}
	for _, h := range x.chain().Holders {
		zones[x.state().Node(h.Node).Zone] = true
	}
	return len(zones)
}
