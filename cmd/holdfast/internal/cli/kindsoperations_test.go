package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How refusals name the kinds that lack copies or content.
const (
	namesPool     = "belongs to pool p"
	namesAcks     = "has acks"
	namesExternal = "external runners"
)

// ofContent returns the cells of a command that needs a content.
func ofContent(line string, effect func(*cell)) cells {
	return cells{
		withContent: effect,
		isExternal:  refuses(line, namesExternal),
		isAcked:     refuses(line, namesAcks),
		inPool:      refuses(line, namesPool),
	}
}

// chainColumns says what each command that names a chain does to each kind.
func chainColumns() []column {
	const (
		remove = "chain delete CHAIN --reason test"
		move   = "chain move CHAIN --from HOLDER --to SPARE"
		grant  = "chain grant CHAIN --allow-data-loss --reason test"
	)
	pins := func(pin string) cells {
		return cells{
			withCopies: holdsBack(pin, "chain unpin CHAIN"),
			inPool: func(x *cell) {
				x.do(pin)
				x.do("chain explain CHAIN", "is pinned")
				x.do("chain unpin CHAIN")
				x.check(!strings.Contains(x.do("chain explain CHAIN").out, "pinned"), "the pin stays")
			},
		}
	}
	cancel := func(x *cell) {
		x.Pause(x.Number(x.node("SPARE")))
		defer x.Resume(x.Number(x.node("SPARE")))
		x.do("chain update CHAIN --desired 4")
		x.until("a move", func() bool { return x.on("SPARE") })
		x.do("moves", "CHAIN")
		x.do("chain cancel-move CHAIN")
	}
	return []column{
		{"chain list", cells{anyKind: shows("chain list -o wide --prefix CHAIN", "CHAIN")}},
		{"chain show", cells{
			withCopies: shows("chain show CHAIN", "3 of 3", "HOLDER"),
			inPool:     shows("chain show CHAIN", "pool p"),
		}},
		{"chain explain", cells{
			withCopies: shows("chain explain CHAIN", "HOLDER"),
			inPool:     shows("chain explain CHAIN", "worker"),
		}},
		{"chain owner", cells{
			withOwner:            shows("chain owner CHAIN --wait 10s", ":"),
			anyKind &^ withOwner: refuses("chain owner CHAIN", "needs no owner"),
		}},
		{"chain create", cells{anyKind: func(x *cell) {
			x.fails("chain create CHAIN FLAGS", "exists")
			x.do("chain create FLAGS --file - < NEW")
			x.words["CHAIN"] = x.words["NEW"]
			x.serves()
		}}},
		{"chain update", cells{anyKind: func(x *cell) {
			before := x.chain().Spec
			x.do("chain update CHAIN --label a=b")
			x.do("chain update CHAIN --reset label")
			x.check(x.chain().Spec.Equal(before), "other fields have changed: %+v", x.chain().Spec)
		}}},
		{"chain update --from", cells{
			withContent | isExternal: refuses("chain update CHAIN --from HOLDER", "has a copy on node"),
			isAcked:                  refuses("chain update CHAIN --from HOLDER", namesAcks),
			inPool:                   refuses("chain update CHAIN --from HOLDER", "pool p has no copies"),
		}},
		{"chain move", cells{
			withCopies: func(x *cell) {
				x.do(move)
				x.leaves()
			},
			inPool: refuses(move, namesPool),
		}},
		{"moves", cells{withCopies: cancel, inPool: undisturbed("moves")}},
		{"chain cancel-move", cells{
			withCopies: func(x *cell) {
				cancel(x)
				x.check(!x.on("SPARE"), "the move goes on")
			},
			inPool: refuses("chain cancel-move CHAIN", namesPool),
		}},
		{"chain retry", cells{
			withCopies: func(x *cell) {
				cancel(x)
				x.stays()
				x.do("chain retry CHAIN")
				x.hasData()
			},
			inPool: undisturbed("chain retry CHAIN"), // only a quarantine would end
		}},
		{"chain pin", pins("chain pin CHAIN")},
		{"chain unpin before the time", pins("chain pin CHAIN --for 1h")},
		{"chain handover", cells{
			withOwner: func(x *cell) {
				x.standingsArrive()
				before := x.owner().Token
				x.do("chain handover CHAIN", "gave it up")
				x.hasData()
				x.check(x.owner().Token > before, "the owner is the same")
			},
			anyKind &^ withOwner: refuses("chain handover CHAIN", "owned is not set"),
		}},
		{"chain grant", cells{
			isAcked: func(x *cell) {
				x.another("--desired 4")
				x.serves()
				x.fails(grant, "is not vacant")
				lost := []placement.NodeID{x.owner().Node, "n2"}
				if lost[0] == lost[1] {
					lost[1] = "n3"
				}
				x.powerOff(lost...)
				x.until("no primary", func() bool { return x.owner().Vacant() })
				x.standingsArrive()
				x.do(grant)
				x.until("a write", func() bool { return x.fleet.Write(x.id()) })
			},
			anyKind &^ isAcked: refuses(grant, "not a database"),
		}},
		{"content put", ofContent("content put CHAIN - < second", func(x *cell) {
			x.write("second")
			x.do("content get CHAIN", "second")
		})},
		{"content get", ofContent("content get CHAIN", (*cell).hasData)},
		{"chain versions", cells{
			withContent: func(x *cell) {
				x.replaceContent()
				x.do("chain versions CHAIN", "replaced")
				x.do("chain versions CHAIN --purge --reason test")
				x.do("chain versions CHAIN", "no others")
			},
			anyKind &^ withContent: shows("chain versions CHAIN", "no others"),
		}},
		{"chain revert", cells{
			withContent: func(x *cell) {
				x.replaceContent()
				x.do("chain revert CHAIN --to " + sumOf([]byte("second")))
				x.serves()
				x.do("content get CHAIN", "second")
			},
			isAcked: func(x *cell) {
				data := x.state().Replication(x.id()).ID
				x.all(remove, "chain create CHAIN FLAGS")
				x.serves()
				versions := x.state().Versions(x.id())
				x.check(len(versions) == 1, "the versions are %+v", versions)
				var answer api.Chain
				x.decode("chain revert CHAIN --to "+versions[0].SHA256[:8], &answer)
				x.check(answer.Content != nil, "the command line of 0.2.0 crashes without a content")
				x.check(answer.Content.SHA256 == versions[0].SHA256, "the answer names %+v", answer.Content)
				x.standingsArrive()
				x.do(grant)
				x.hasData()
				x.check(x.state().Replication(x.id()).ID == data, "the chain has other data")
			},
			isExternal: refuses("chain revert CHAIN --to abcdef", "a runner of their own"),
			inPool:     refuses("chain revert CHAIN --to abcdef", "pool"),
		}},
		{"chain delete --purge", cells{
			anyKind &^ isSlot: func(x *cell) {
				x.do(remove + " --purge")
				x.fails("chain undelete CHAIN", "purged")
				x.until("the copy is erased", func() bool { return !x.state().HasUnlisted(x.node("HOLDER"), x.id()) })
			},
			isSlot: refuses(remove+" --purge", "is a slot of pool p"),
		}},
		{"chain deleted", cells{
			withCopies: func(x *cell) {
				x.do(remove)
				x.do("chain deleted", "CHAIN")
			},
			isOnDemand: func(x *cell) {
				x.do(remove)
				x.do("chain deleted -o json", `"chains":[]`)
			},
			isSlot: refuses(remove, "is a slot of pool p"),
		}},
		{"chain undelete", cells{
			withCopies: func(x *cell) {
				x.do(remove)
				x.do("chain undelete CHAIN")
				x.hasData()
			},
			isOnDemand: func(x *cell) {
				x.do(remove)
				x.fails("chain undelete CHAIN", "belonged to a pool")
			},
			isSlot: refuses("chain undelete CHAIN", "exists"),
		}},
		{"chain adopt", cells{
			withContent: func(x *cell) {
				x.forget()
				x.do("chain adopt --prefix CHAIN")
				x.hasData()
			},
			isExternal: func(x *cell) {
				x.forget()
				x.fails("chain adopt --prefix CHAIN", "hash")
				x.do("chain adopt --prefix CHAIN --node HOLDER --desired 1")
				x.serves()
			},
			isAcked: func(x *cell) {
				x.forget() // a restore gives up no chain with acks
				x.do("chain adopt --prefix CHAIN")
				x.hasData()
			},
			inPool: undisturbed("chain adopt --prefix CHAIN"),
		}},
		{"node orphans", cells{
			withContent | isExternal: func(x *cell) {
				x.forget()
				x.do("node orphans HOLDER", "CHAIN")
				x.do("node orphans HOLDER --purge CHAIN --reason test")
				x.until("the copy is erased", func() bool { return !x.state().HasUnlisted(x.node("HOLDER"), x.id()) })
			},
			isAcked | inPool: refuses("node orphans HOLDER --purge CHAIN --reason test", "holds no orphan"),
		}},
		{"backup save", cells{
			withContent:          shows("backup save DIR", "1 have content"),
			isExternal | isAcked: shows("backup save DIR", "1 chain", "NOT in the backup"),
			inPool:               shows("backup save DIR", "what their workers store is NOT in the backup"),
		}},
		{"backup restore --chain", cells{
			withContent: (*cell).replaceContent,
			isExternal:  afterSave(refuses(restoreChain, namesExternal)),
			isAcked:     afterSave(refuses(restoreChain, "no data of database")),
			inPool: afterSave(func(x *cell) {
				x.do("chain update CHAIN --label a=b")
				x.do(restoreChain, "labels {a:b} -> {}")
				x.check(len(x.chain().Spec.Labels) == 0, "the label stays")
			}),
		}},
	}
}

// clusterColumns says what each command about nodes, pools or the cluster does to each kind.
func clusterColumns() []column {
	// A chain of a pool depends on no node.
	empties := func(line string) cells {
		return cells{
			withCopies: func(x *cell) {
				x.do(line)
				x.leaves()
			},
			inPool: undisturbed(line),
		}
	}
	const putLowScore = "scores put - < chain,node,score\nCHAIN,HOLDER,0.1\nCHAIN,SPARE,1"
	blocks := func(hold, release string) cells {
		return cells{withCopies: holdsBack(hold, release), inPool: undisturbed(hold, release)}
	}
	ofPool := func(command, rest string, effect func(*cell)) column {
		return column{command, cells{
			inPool:     effect,
			withCopies: refuses(command+" CHAIN "+rest, "pool CHAIN does not exist"),
		}}
	}
	counts := func(line string) cells {
		return cells{withCopies: shows(line+" -o json", `"ready":1`), inPool: shows(line, "HOLDER")}
	}
	return []column{
		{"status", cells{withCopies: shows("status", "1 healthy"), inPool: shows("status", "2 workers")}},
		{"nodes", counts("nodes")},
		{"node list", counts("node list")},
		{"node show", counts("node show HOLDER")},
		{"node explain", cells{
			withCopies: shows("node explain HOLDER", "CHAIN"),
			inPool:     shows("node explain HOLDER -o json", `"held":[]`),
		}},
		{"decisions", cells{anyKind: shows("decisions -o wide --chain CHAIN", "CHAIN")}},
		{"audit", cells{anyKind: func(x *cell) {
			x.do("chain pin CHAIN --for 1h --reason busy")
			x.do("audit -o wide --limit 1", "pin-chain CHAIN", "busy")
		}}},
		{"history", cells{anyKind: func(x *cell) {
			x.do("chain pin CHAIN --for 1h --reason busy")
			x.do("history -o wide --since 1h", "Pin chain: CHAIN", "busy")
		}}},
		{"config show", cells{anyKind: shows("config show", "score_floor")}},
		{"config set", blocks("config set score_floor=0.3", "config set score_floor=0.5")},
		{"config reset", blocks("config set hysteresis_gap=0.9", "config reset hysteresis_gap")},
		{"scores put", cells{
			withCopies: func(x *cell) {
				x.do(putLowScore)
				defer x.do("scores clear")
				x.leaves()
			},
			inPool: func(x *cell) {
				x.workers()
				x.do("scores put - < chain,node,score\nCHAIN,OWNER,0.1\nCHAIN,OTHER,1", "pools that ignore scores")
				defer x.do("scores clear")
				x.stays()
				x.do("pool update p --placement scorer --cooldown 1s")
				defer x.do("pool update p --reset placement,cooldown")
				x.goesTo("OTHER")
			},
		}},
		{"scores show", cells{anyKind: func(x *cell) {
			x.do("scores put - < chain,node,score\nCHAIN,HOLDER,1")
			defer x.do("scores clear")
			x.do("scores show", "CHAIN HOLDER - 1")
		}}},
		{"scores clear", cells{anyKind: undisturbed("freeze", putLowScore, "scores clear", "thaw")}},
		{"freeze", blocks("freeze --for 3s", "status")},
		{"thaw", blocks("freeze", "thaw")},
		{"node cordon", blocks("node cordon SPARE", "node uncordon SPARE")},
		{"node uncordon", blocks("node drain SPARE", "node uncordon SPARE")},
		{"node weight", empties("node weight HOLDER 0")},
		{"node drain", empties("node drain HOLDER --wait")},
		{"node drain --cancel", cells{anyKind: undisturbed("node drain SPARE", "node drain SPARE --cancel")}},
		{"node can-stop", cells{
			withCopies: func(x *cell) {
				x.standingsArrive()
				x.do("node can-stop HOLDER", "yes")
				x.another("--desired 1 --require name=HOLDER")
				x.serves()
				x.fails("node can-stop HOLDER", "CHAIN")
			},
			inPool: shows("node can-stop HOLDER", "yes"),
		}},
		{"node maintenance", cells{anyKind: func(x *cell) {
			if x.kind&(isOwned|isAcked) != 0 {
				x.words["HOLDER"] = string(x.owner().Node)
			}
			x.do("node maintenance HOLDER --wait")
			x.hasData()
			x.check(x.owner().Vacant() || x.owner().Node != x.node("HOLDER"), "the node still owns the chain")
			x.check(!x.on("SPARE"), "the copy is replaced")
			x.do("node maintenance HOLDER --end")
		}}},
		{"node remove", cells{
			withCopies: func(x *cell) {
				x.another("--desired 1 --require name=SPARE")
				x.serves()
				x.powerOff(x.node("SPARE"))
				x.fails("node remove SPARE --reason test", "chain CHAIN", "--allow-data-loss")
			},
			inPool: func(x *cell) {
				x.powerOff(x.node("SPARE"))
				undisturbed("node remove SPARE --reason test")(x)
			},
		}},
		{"repair resume", cells{
			withCopies: func(x *cell) {
				x.another("--desired 2 --repair-delay 10s")
				x.serves()
				x.powerOff("n2", "n4")
				x.do("status", "paused")
				x.do("repair resume")
				x.until("a repair", func() bool { return x.on("n3") && x.on("n5") })
			},
			inPool: undisturbed("repair resume"),
		}},
		{"plan apply", cells{anyKind: func(x *cell) {
			var plan api.Plan
			x.decode("plan --drain HOLDER", &plan)
			x.do("plan apply --drain HOLDER " + string(plan.ID))
			x.leaves()
		}}},
		{"snapshot save", cells{anyKind: undisturbed("snapshot save FILE")}},
		{"snapshot restore", cells{anyKind: func(x *cell) {
			x.do("snapshot save FILE")
			x.do("chain update CHAIN --label a=b")
			x.do("chain pin CHAIN")
			x.restore()
			x.hasData()
			spec := x.chain().Spec
			x.check(len(spec.Labels) == 0 && spec.Policy == placement.PolicyPinned, "the spec is %+v", spec)
		}}},
		{"snapshot release", cells{anyKind: func(x *cell) {
			x.do("snapshot save FILE")
			x.powerOff(x.node("SPARE"))
			x.do(restoreSnapshot)
			x.do("snapshot release --reason test")
			x.check(x.state().RestoreGuard == nil, "the guard stays")
			x.hasData()
		}}},
		{"pool create", cells{
			withCopies: func(x *cell) {
				x.do("chain create NEW-0 FLAGS")
				x.fails("pool create NEW --slots 1", "needs the id of chain NEW-0")
			},
			inPool: refuses("pool create p", "pool p exists"),
		}},
		{"pool list", cells{
			withCopies: shows("pool list -o json", `"pools":[]`),
			inPool:     shows("pool list -o json", `"id":"p"`),
		}},
		ofPool("pool show", "", shows("pool show p", "w1", "w2")),
		ofPool("pool lookup", "KEY", shows("pool lookup p KEY", "chain p-", ":80")),
		ofPool("pool update", "--chains-max 1", func(x *cell) {
			x.do(fmt.Sprint("pool update p --chains-max ", x.state().Chains.Len()))
			x.fails("chain create NEW FLAGS", "chains_max")
			x.do("pool update p --chains-max none")
		}),
		{"pool update of settings", cells{
			withCopies: refuses("pool update CHAIN --weight 2", "pool CHAIN does not exist"),
			inPool: func(x *cell) {
				x.do("snapshot save FILE")
				x.do("pool update p --weight 2 --handover-timeout 2m --chains-max 999")
				x.do("pool update p --quarantine=false", "weight 2, handover-timeout 2m, quarantine false")
				x.do("audit --limit 1 -o wide", "quarantine true -> false")
				x.do("pool show p", "of at most 999", "handover-timeout 2m")
				x.do("chain show CHAIN", "weight 2")
				x.do("pool cordon p gone --absent")
				x.expect(false, "snapshot restore FILE", []string{
					"settings of pool p would change", "handover_timeout 2m0s -> -", "1 name of workers would be cordoned",
				})
				x.do("pool uncordon p gone")
				x.do("pool update p --reset weight,handover-timeout,quarantine,chains-max", "has the default settings")
				x.check(x.state().Pool("p").ChainsMax == 0, "the limit stays")
			},
		}},
		ofPool("pool cordon", "w1", func(x *cell) {
			x.fails("pool cordon p w9", `no worker "w9"`)
			x.do("pool cordon p w1 --reason busy")
			defer x.do("pool uncordon p w1")
			x.do("history -o wide --since 1h", "Worker w1 of p is cordoned", "busy")
			for range 2 {
				x.another("")
				x.goesTo("w2")
			}
		}),
		ofPool("pool drain", "w1", func(x *cell) {
			x.workers()
			x.do("pool drain p OWNER", "is drained")
			defer x.do("pool uncordon p OWNER")
			x.goesTo("OTHER")
			x.do("pool show p", "1 drained")
		}),
		ofPool("pool uncordon", "w1", func(x *cell) {
			x.workers()
			x.do("pool cordon p OTHER")
			defer x.do("pool uncordon p OWNER")
			x.expect(false, "pool drain p OWNER", []string{"cannot leave", "one is cordoned"})
			x.do("pool uncordon p OTHER")
			x.goesTo("OTHER")
		}),
		ofPool("pool evict", "w1", func(x *cell) {
			x.workers()
			old := x.owner().Node
			x.do("pool evict p OWNER", "is evicted")
			x.do("audit --limit 1 -o wide", "evict-worker", string(old))
			x.until("it joins again", func() bool {
				return x.state().WorkerAt(old) == nil && x.state().MembersOf("p").Workers.Len() == 2
			})
			x.serves()
		}),
		ofPool("pool delete", "--reason test", func(x *cell) { // the last, because other cells need the pool
			x.do("pool delete p --dry-run", "stop 2 workers")
			x.stays()
			x.do("pool delete p --reason test", "2 workers must stop")
			x.until("the sessions end", func() bool { return x.state().Pool("p") == nil })
			x.check(x.chain() == nil, "the chain stays")
		}),
	}
}

const (
	restoreChain    = "backup restore DIR --chain CHAIN --confirm CLUSTER"
	restoreSnapshot = "snapshot restore FILE --confirm CLUSTER"
)

func afterSave(test func(*cell)) func(*cell) {
	return func(x *cell) {
		x.do("backup save DIR")
		test(x)
	}
}

// standingsArrive waits until the leader knows how far the replicas are.
func (x *cell) standingsArrive() { x.Advance(2 * time.Second) }

// replaceContent leaves the chain with the content "first", and the kept version "second".
func (x *cell) replaceContent() {
	x.do("backup save DIR")
	x.write("second")
	x.serves()
	x.do(restoreChain)
	x.hasData()
}

func (x *cell) restore() {
	x.do(restoreSnapshot)
	x.until("the guard ends", func() bool { return x.state().RestoreGuard == nil })
}

// forget restores a snapshot from before the cell's chain, which has a copy on every node.
func (x *cell) forget() {
	x.do("snapshot save FILE")
	x.another("--desired 4")
	x.serves()
	if x.kind&withContent != 0 {
		x.write("first")
		x.serves()
	}
	x.restore()
}
