package driver

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recordRetry is the pause after the disk has refused a record.
const recordRetry = 10 * time.Second

// recordPause is the pause between two checks of all records, for each copy. So the checks take the same small share
// of the time however many copies the node has.
const recordPause = 500 * time.Microsecond

// Record is the last spec that a node has seen for one of its copies. It outlives the log, so that an adopted
// chain gets its spec back (docs/internals/rules.md#r9). Its JSON is stored and sent.
type Record struct {
	Chain placement.ChainID `json:"chain"`
	Data  string            `json:"data"` // the ID of the copy
	Spec  placement.Spec    `json:"spec"`
	// Lineage and Revision are of a state in which the chain had the spec. Revision is 0 if it is not known.
	Lineage  string             `json:"lineage"`
	Revision placement.Revision `json:"revision"`
}

// Files stores one line for each copy. An empty line stands for a file that is damaged, or is to be removed.
type Files interface {
	Specs() (map[string]string, error)
	SetSpec(name, line string) error
}

// ReadRecords returns the records by the name of their file. That of a damaged file is nil.
func ReadRecords(files Files) (map[string]*Record, error) {
	lines, err := files.Specs()
	records := map[string]*Record{}
	for name, line := range lines {
		r := new(Record)
		if json.Unmarshal([]byte(line), r) != nil || r.Spec.Acks == nil {
			r = nil
		}
		records[name] = r
	}
	return records, err
}

// fileOf returns the name of a copy's file. The ids may be too long for a name, and may contain slashes.
func fileOf(r holder.Replica) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(string(r.Chain)+"\x00"+r.ID)))
}

// Record keeps a record of each copy in files, until ctx ends. No step waits for it, and no failure ends it.
// A record stays until its copy is erased. A missing or damaged one is written again while the state knows the spec.
func (d *Driver) Record(ctx context.Context, files Files) {
	stored, err := ReadRecords(files)
	if err != nil {
		d.cfg.Logger.Warn("cannot read the recorded specs of the copies", "error", err)
	}
	for name, r := range stored {
		if r == nil {
			d.cfg.Logger.Warn("ignored the damaged record of a copy's spec", "file", "specs/"+name)
		}
	}
	var retry <-chan time.Time
	looked := d.looked
	hadCopies := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-looked:
		case <-retry:
			looked = d.looked
		}
		wanted := d.records(stored)
		// An adapter that lists nothing may have been started without its disk. The records wait for that.
		hadCopies = hadCopies || len(wanted) > 0
		if !hadCopies {
			continue
		}
		if err := store(files, stored, wanted); err != nil {
			d.cfg.Logger.Warn("cannot record the spec of a copy; trying again", "error", err)
			looked = nil
			retry = time.After(recordRetry)
		}
		_ = sleep.For(ctx, time.Duration(len(wanted))*recordPause) // the next check notices the end
	}
}

// records returns the record that each copy should have, or nil if its spec is not known. Those that are
// still right are taken from stored.
func (d *Driver) records(stored map[string]*Record) map[string]*Record {
	d.mu.Lock()
	defer d.mu.Unlock()
	view, process := d.cfg.Node.State()
	self := view.Node(d.cfg.ID)
	current := process != 0 && self != nil && self.Incarnation == process // else raft may be replaying older specs
	wanted := map[string]*Record{}
	for _, c := range d.set.Copies() {
		name := fileOf(c.Replica)
		wanted[name] = stored[name]
		if current {
			wanted[name] = renewed(view, c.Replica, stored[name])
		}
	}
	return wanted
}

// renewed returns a new record of a copy if the state knows more than old, which may be nil. Else it returns old.
func renewed(v *fsm.View, c holder.Replica, old *Record) *Record {
	chain, r := v.Chain(c.Chain), v.Replication(c.Chain)
	if chain != nil && r != nil && r.ID == c.ID {
		if old != nil && old.Lineage == v.Lineage && old.Revision >= placement.Revision(chain.Generation) {
			return old
		}
		return &Record{Chain: c.Chain, Data: c.ID, Spec: *chain.Spec, Lineage: v.Lineage, Revision: v.Revision}
	}
	if kept := v.KeptData("", c.Chain, c.ID); old == nil && kept != nil && kept.Spec != nil {
		return &Record{Chain: c.Chain, Data: c.ID, Spec: *kept.Spec, Lineage: v.Lineage}
	}
	return old
}

// store makes the files, and stored, equal to wanted.
func store(files Files, stored, wanted map[string]*Record) error {
	for name, r := range wanted {
		if r == stored[name] {
			continue
		}
		line, err := json.Marshal(r)
		if err != nil {
			return err
		}
		if err := files.SetSpec(name, string(line)); err != nil {
			return err
		}
		stored[name] = r
	}
	for name := range stored {
		if _, ok := wanted[name]; ok {
			continue
		}
		if err := files.SetSpec(name, ""); err != nil {
			return err
		}
		delete(stored, name)
	}
	return nil
}
