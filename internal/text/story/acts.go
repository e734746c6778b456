package story

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	actsTogether = 5 * time.Second // chains that one actor creates or deletes so soon are told as one
	tagMax       = 22              // bytes
)

// acts tells what people and programs changed.
func (t *teller) acts() {
	var last *event
	lastVerb := ""
	for _, from := range t.entries {
		for i := range from.Acts {
			a := &from.Acts[i]
			e, verb := t.act(from.Entry, a)
			if verb != "" && verb == lastVerb && e.detail == last.detail && e.at.Sub(last.until) < actsTogether {
				maps.Copy(last.chains, e.chains)
				last.until = e.at
				last.title = last.chains.nameOrCount("chain") + " " + verb
				continue
			}
			t.add(e, nil)
			last = e
			lastVerb = verb
		}
	}
}

// restores tells of the restores and recoveries of a period. They replace the state without an entry, so
// only the state has their acts.
func (t *teller) restores(since, until time.Time) {
	t.view.Acts(0, func(a *fsm.Act) bool {
		if a.Revision < t.view.Imported() {
			return false
		}
		recovery := a.Act == "recover-cluster"
		inPeriod := !a.Wall.Before(since) && (until.IsZero() || !a.Wall.After(until))
		if inPeriod && (recovery || a.Act == "restore-snapshot") {
			e := newEvent(api.HappeningAct, a.Wall)
			e.title = either(recovery, "The cluster was recovered", "A snapshot was restored")
			e.tag = either(recovery, "recovery", "restore")
			e.detail = byWhom(a)
			e.restore = true
			t.add(e, nil)
		}
		return true
	})
}

func byWhom(a *fsm.Act) string {
	return "by " + a.Actor + either(a.Reason == "", "", ": “"+a.Reason+"”")
}

// act words one act. The verb is set if it has created or deleted chains.
func (t *teller) act(from *fsm.Entry, a *fsm.Act) (e *event, verb string) {
	e = newEvent(api.HappeningAct, a.Wall)
	fresh := len(fields(a.Before)) == 0
	e.title = actTitle(a, either(fresh, "created", "changed"))
	e.detail = byWhom(a)
	puts := a.Act == "put-chain" || a.Act == "put-chains"
	switch {
	case a.Act == "put-chains": // its target only counts them
		for _, c := range from.Chains {
			if c.Was == nil || !fresh {
				e.chains.add(string(c.ID))
			}
		}
	case slices.Contains([]string{"put-pool", "delete-pool", "set-worker-eligibility", "evict-worker"}, a.Act):
		e.pool = placement.PoolID(a.Target)
	case a.Act == "delete-chain":
		verb = "deleted"
		e.chains.add(a.Target)
	case a.Target == "":
		e.global = true
	case !puts && t.isNode(from, placement.NodeID(a.Target)):
		e.nodes.add(a.Target)
	default:
		e.chains.add(a.Target)
	}
	if puts && fresh {
		verb = "created"
		e.kind = api.HappeningCreation
	}
	e.tag = a.Reason
	if e.tag == "" || len(e.tag) > tagMax {
		e.tag = cmp.Or(verb, strings.ReplaceAll(strings.TrimPrefix(a.Act, "put-"), "-", " "))
	}
	return e, verb
}

// isNode reports whether id is that of a member, or of a node that the entry has changed.
func (t *teller) isNode(e *fsm.Entry, id placement.NodeID) bool {
	for _, n := range e.Nodes {
		if n.ID == id {
			return true
		}
	}
	return t.view.Node(id) != nil
}

// fields decodes the values of an act. The state machine writes only valid objects.
func fields(object string) map[string]any {
	var all map[string]any
	d := json.NewDecoder(strings.NewReader(object))
	d.UseNumber()
	if d.Decode(&all) != nil {
		return nil
	}
	return all
}

// actTitle says what an act did. put is the verb for one that creates or changes its target.
func actTitle(a *fsm.Act, put string) string {
	after := fields(a.After)
	switch a.Act {
	case "set-weight":
		return fmt.Sprintf("Weight of %s set to %v", a.Target, after["weight"])
	case "set-eligibility":
		return fmt.Sprintf("%s is %v", a.Target, cmp.Or[any](after["eligibility"], "changed"))
	case "start-maintenance":
		return "Maintenance of " + a.Target + " begins"
	case "end-maintenance":
		return "Maintenance of " + a.Target + " ends"
	case "set-freeze":
		return "The cluster is frozen"
	case "put-config":
		settings := names{}
		for key, value := range after {
			settings.add(fmt.Sprintf("%s %v", key, value))
		}
		return "Settings: " + settings.list()
	case "put-scores":
		return fmt.Sprintf("Source %v begins to push scores", after["source"])
	case "clear-scores":
		return fmt.Sprintf("Scores of source %v cleared", fields(a.Before)["source"])
	case "put-pool":
		return "Pool " + a.Target + " " + put
	case "set-worker-eligibility":
		if name, ok := after["name"]; ok || after["session"] == nil {
			return fmt.Sprintf("Worker %v of %s is %v", cmp.Or[any](name, a.Target), a.Target, after["eligibility"])
		}
		return fmt.Sprintf("Worker %s:%v is %v", a.Target, after["session"], after["eligibility"])
	case "evict-worker":
		return fmt.Sprintf("Worker %s:%v evicted", a.Target, after["session"])
	case "delete-pool":
		return "Pool " + a.Target + " deleted"
	case "put-chain", "put-chains":
		return a.Target + " " + put
	case "delete-chain":
		return a.Target + " deleted"
	}
	words := strings.ReplaceAll(cmp.Or(a.Act, "act"), "-", " ")
	return strings.ToUpper(words[:1]) + words[1:] + either(a.Target == "", "", ": "+a.Target)
}
