package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Change has the fields that a restore changes, by their names in the API.
type Change struct {
	Before map[string]any `json:"before"`
	After  map[string]any `json:"after"`
}

// specChange returns the fields in which two specs differ.
func specChange(before, after *placement.Spec) (Change, error) {
	return changeOf(api.SpecOf(before), api.SpecOf(after))
}

// changeOf returns the fields in which the JSON of two values differs.
func changeOf(before, after any) (Change, error) {
	var was, is map[string]any
	if err := errors.Join(fieldsOf(before, &was), fieldsOf(after, &is)); err != nil {
		return Change{}, err
	}
	c := Change{Before: map[string]any{}, After: map[string]any{}}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(was)), maps.Keys(is)) {
		if !reflect.DeepEqual(was[name], is[name]) {
			c.Before[name] = was[name]
			c.After[name] = is[name]
		}
	}
	return c, nil
}

func fieldsOf(value any, fields *map[string]any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, fields)
}

// Effects are what the restore of a state does besides bringing back chains and contents.
type Effects struct {
	Settings Change
	Specs    int      // chains that get another spec
	Fields   []string // in which those differ
	Shrunk   int      // of those, chains that should have fewer copies afterwards
	Replaced []string // chains whose present content becomes a version
	GiveWay  []string // chains whose kept data may be erased for the copies of a restored one
	Pinned   int      // chains that stay pinned
	Yields   int      // owners on nodes that must give their chain back
	Moves    int      // open and queued ones, which end
	Pools    []string // that end
	Pooled   int      // chains of pools that end
	Full     bool     // the state is above its quota afterwards

	PoolChanges []PoolChange // of the pools that stay
	Holds       int          // names of workers that are cordoned or draining afterwards
}

// PoolChange has the settings of a pool that a restore changes.
type PoolChange struct {
	Pool string
	Change
}

// EffectsOf restores saved over a copy of present, as the leader would, and compares the two.
func EffectsOf(saved, present *fsm.View) (Effects, error) {
	after, err := rehearse(saved, present)
	if err != nil {
		return Effects{}, err
	}
	size := after.Size()
	e := Effects{Moves: len(present.Forced), Full: size.Enforced && size.Bytes > size.QuotaBytes}
	e.Settings, err = settingsChange(after, present)
	if err != nil {
		return e, err
	}
	fields := map[string]any{}
	present.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		e.Moves += len(c.Moves)
		if o := after.Owner(id); !o.Vacant() && o.Yielding != "" {
			e.Yields++
		}
		next := after.Chain(id)
		if next == nil {
			if c.Spec.Pool != "" {
				e.Pooled++
			}
			return true
		}
		if c.SHA256() != "" && next.SHA256() != c.SHA256() {
			e.Replaced = append(e.Replaced, string(id))
		}
		if isPinned(present, c) {
			e.Pinned++
		}
		if next.Spec.Desired < c.Spec.Desired {
			e.Shrunk++
		}
		if !next.Spec.Equal(c.Spec) {
			var change Change
			change, err = specChange(c.Spec, next.Spec)
			maps.Copy(fields, change.After)
			e.Specs++
		}
		return err == nil
	})
	e.Fields = slices.Sorted(maps.Keys(fields))
	e.GiveWay = givingWay(present, after)
	return e, errors.Join(err, e.comparePools(present, after))
}

func (e *Effects) comparePools(present, after *fsm.View) (err error) {
	if after.Pools != nil {
		after.Pools.Ascend("", func(_ placement.PoolID, p *placement.Pool) bool {
			e.Holds += len(p.Holds.List())
			return true
		})
	}
	if present.Pools == nil {
		return nil
	}
	present.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		switch next := after.Pool(id); {
		case p.Deleted:
		case next == nil || next.Deleted:
			e.Pools = append(e.Pools, string(id))
		default:
			var change Change
			change, err = changeOf(poolSettingsOf(p), poolSettingsOf(next))
			if len(change.After) > 0 {
				e.PoolChanges = append(e.PoolChanges, PoolChange{string(id), change})
			}
		}
		return err == nil
	})
	return err
}

// poolSettings are all settings of a pool that can change.
type poolSettings struct {
	api.PoolSettings
	ChainsMax int `json:"chains_max,omitempty"`
}

func poolSettingsOf(p *placement.Pool) poolSettings {
	return poolSettings{api.PoolSettingsOf(p.Policy()), p.ChainsMax}
}

// givingWay returns the chains whose kept data is in the way of a chain that the restore brings back or changes.
func givingWay(present, after *fsm.View) (chains []string) {
	after.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if was := present.Chain(id); was == nil || !was.Spec.Equal(c.Spec) {
			for _, other := range steps.GivingWay(after, id, c.Spec) {
				chains = append(chains, string(other))
			}
		}
		return true
	})
	slices.Sort(chains)
	return slices.Compact(chains)
}

func rehearse(saved, present *fsm.View) (*fsm.View, error) {
	var in, out bytes.Buffer
	if _, err := saved.WriteTo(&in); err != nil {
		return nil, err
	}
	if err := fsm.Rewrite(&in, present, "preview", &out); err != nil {
		return nil, err
	}
	return fsm.ReadSnapshot(&out)
}

// settingsChange returns the settings that a restore of saved changes.
func settingsChange(saved, present *fsm.View) (c Change, err error) {
	before, after := fsm.SettingsRestored(saved, present)
	err = errors.Join(json.Unmarshal([]byte(before), &c.Before), json.Unmarshal([]byte(after), &c.After))
	return c, err
}

func isPinned(v *fsm.View, c *placement.Chain) bool {
	return c.Spec.Policy == placement.PolicyPinned || v.Now < c.PinnedUntil
}
