package replicas

import (
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// kind is a kind of chain. The first three are also kinds of node.
type kind string

const (
	database kind = "database"
	stored   kind = "stored"
	external kind = "external"
	owned    kind = "owned"
	slot     kind = "slot"
	onDemand kind = "on demand"
)

// The ids that pools can have, too (docs/internals/rules.md#w9).
const (
	slotID placement.ChainID = "p-0"
	keyID  placement.ChainID = "q-ca978112ca1bbdcafac231b39a23dc4d"
	key                      = "a"
)

func pick[T any](w *World, all ...T) T { return all[w.rng.IntN(len(all))] }

// create creates a chain of any kind that the world has, unless that is refused. It adopts orphans.
func (w *World) create(id placement.ChainID) {
	k := database
	switch {
	case !w.mixed:
	case id == slotID:
		k = pick(w, database, database, stored, owned, external, slot)
	case id == keyID:
		k = pick(w, database, stored, owned, external, onDemand)
	case w.rng.IntN(5) == 0:
		k = owned
	}
	w.createAs(id, k, "")
}

func (w *World) createAs(id placement.ChainID, k kind, from placement.NodeID) {
	if w.Machine.View().Chain(id) != nil {
		return
	}
	spec := placement.Spec{Desired: 1 + w.rng.IntN(2), Owned: k == owned, Require: []string{"runs=stored"}}
	switch k {
	case slot:
		w.command(&fsm.PutPool{Pool: "p", Slots: 1, OnSilence: placement.SilenceStop})
		w.command(&fsm.GrantChains{Items: []fsm.Grant{{Chain: id, To: w.join("p")}}})
	case onDemand:
		w.command(&fsm.PutPool{Pool: "q", OnDemand: true, OnSilence: placement.SilenceStop})
		w.command(&fsm.UseKeys{Pool: "q", Items: []fsm.Use{{Key: key, To: w.join("q")}}})
	case database:
		acks := pick(w, 0, 1, 1, 1, 2)
		spec = placement.Spec{Desired: min(acks+1+w.rng.IntN(3), len(w.nodes)), Acks: &acks}
		if port := strconv.Itoa(6401 + w.rng.IntN(2)); !w.portTaken(port, id) && w.rng.IntN(4) > 0 {
			spec.Labels = placement.Labels{{Key: "port", Value: port}}
		}
		if w.continuing && acks > 0 && w.rng.IntN(5) > 0 {
			spec.OnSilence = placement.SilenceContinue
		}
		w.note("chain %s gets %d copies, %d acks and %v", id, spec.Desired, acks, spec.Labels)
	case external:
		spec.Require = []string{"runs=external"}
	default:
	}
	if k != slot && k != onDemand {
		op := fsm.NewPutChain(id, spec)
		op.From = from
		w.command(op)
	}
	c := w.Machine.View().Chain(id)
	if c == nil {
		return
	}
	w.note("chain %s is created: %s", id, k)
	w.Counts["created: "+string(k)]++
	if c.EverReady {
		w.Counts["adopted: "+string(k)]++
	}
	if w.kinds[id] != "" && w.kinds[id] != k {
		w.Counts["kind changed"]++
	}
	w.kinds[id] = k
}

// adopt creates a chain for orphans, as holdfast chain adopt does.
func (w *World) adopt(id placement.ChainID) {
	for _, n := range w.machines {
		w.Machine.View().UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
			if s.Chain == id && s.Unadopted() {
				w.createAs(id, n.runs, "")
				w.createAs(id, n.runs, n.id)
			}
			return true
		})
	}
}

// remove deletes a chain, or the pool that has reserved its id.
func (w *World) remove(id placement.ChainID) {
	w.operate("deleted", &fsm.DeleteChain{Chain: id})
	if id == slotID || id == keyID {
		w.operate("pool deleted", &fsm.DeletePool{Pool: placement.PoolID(id[:1])})
	}
}

func (w *World) undelete(id placement.ChainID) { w.operate("undeleted", &fsm.UndeleteChain{Chain: id}) }

// revert gives a chain any of its versions.
func (w *World) revert(id placement.ChainID) {
	if all := w.Machine.View().Versions(id); len(all) > 0 {
		v := pick(w, all...)
		before := w.Machine.View().Replication(id)
		w.operate("reverted to "+string(v.State), &fsm.RevertChain{Chain: id, SHA256: v.SHA256})
		if after := w.Machine.View().Replication(id); before != nil && after != nil && after.Seal != before.Seal {
			w.turnOffSilent(before)
		}
	}
}

// operate commits an operator's command, and counts it if it is accepted.
func (w *World) operate(name string, body fsm.Body) {
	if w.command(body).OK() {
		w.note("%s: %.30v", name, body)
		w.Counts[name]++
	}
}

func portOf(c *placement.Chain) string {
	if c == nil {
		return ""
	}
	port, _ := c.Spec.Labels.Get("port")
	return port
}

// portTaken reports whether another chain has a port.
func (w *World) portTaken(port string, except placement.ChainID) bool {
	return port != "" && slices.ContainsFunc(w.chains, func(id placement.ChainID) bool {
		return id != except && portOf(w.Machine.View().Chain(id)) == port
	})
}

// join begins the session of a worker that never renews it. Package pools simulates the others.
func (w *World) join(pool placement.PoolID) placement.Incarnation {
	op := &fsm.JoinPool{Pool: pool}
	copy(op.Process[:], strconv.Itoa(w.entries))
	session := w.command(op).Incarnation
	w.after(5*time.Second, &fsm.ExpireLease{Incarnation: session})
	return session
}
