package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Offline is the data directory of a stopped node. Operators use it to recover a cluster
// after a majority of its voters is permanently lost.
type Offline struct {
	dir       *datadir.Dir
	store     *logstore.Store
	snapshots raft.SnapshotStore
	machine   *fsm.Machine
	lastIndex uint64
	lastTerm  uint64
	config    raft.Configuration
}

// Timeouts of offline operations.
const (
	writeTimeout = time.Minute // for a write to the log
	dialTimeout  = time.Second // for a connection to a server
)

// OpenOffline locks the data directory of a member and reads its state: the newest
// snapshot and every entry after it. That may include uncommitted entries, because
// without a majority nobody can tell them apart. The caller must call Close.
func OpenOffline(path string) (*Offline, error) {
	dir, err := datadir.Open(path, datadir.Options{MustExist: true})
	if err != nil {
		return nil, err
	}
	o := &Offline{dir: dir, machine: fsm.New()}
	if err := o.open(); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// StoredState returns the state that [OpenOffline] reads, for a directory that is open already. The node
// must not be running.
func StoredState(dir *datadir.Dir) (*fsm.View, error) {
	if _, err := os.Stat(filepath.Join(dir.Path(), "raft")); err != nil { // check first, because o.open would create it
		return nil, err
	}
	o := &Offline{dir: dir, machine: fsm.New()}
	err := o.open()
	if o.store != nil {
		err = errors.Join(err, o.store.Close())
	}
	if err != nil {
		return nil, err
	}
	return o.machine.View(), nil
}

func (o *Offline) open() error {
	if o.dir.Fresh() {
		return fmt.Errorf("data directory %s does not belong to a member: start the node with --join", o.dir.Path())
	}
	dir, err := o.dir.Sub("raft")
	if err != nil {
		return err
	}
	if o.store, err = logstore.Open(logstore.Config{Path: filepath.Join(dir, "log.db"), MustExist: true, WriteLimit: writeTimeout}); err != nil {
		return err
	}
	if o.snapshots, err = logstore.OpenSnapshots(dir, nil, hclog.NewNullLogger()); err != nil {
		return err
	}
	if _, err := logstore.CheckContinuous(o.store, o.snapshots, dir); err != nil {
		return err
	}
	if err := o.readSnapshot(); err != nil {
		return err
	}
	return o.readLog()
}

// readSnapshot loads the newest snapshot, if there is one.
func (o *Offline) readSnapshot() error {
	list, err := o.snapshots.List()
	if err != nil || len(list) == 0 {
		return err
	}
	meta, from, err := o.snapshots.Open(list[0].ID)
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", list[0].ID, err)
	}
	defer from.Close()
	if err := o.machine.Restore(from); err != nil {
		return fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	o.lastIndex, o.lastTerm = meta.Index, meta.Term
	o.config = meta.Configuration
	return nil
}

// readLog applies the entries after the snapshot.
func (o *Offline) readLog() error {
	last, err := o.store.LastIndex()
	if err != nil {
		return err
	}
	for index := o.lastIndex + 1; index <= last; index++ {
		var entry raft.Log
		if err := o.store.GetLog(index, &entry); err != nil {
			return fmt.Errorf("log entry %d: %w", index, err)
		}
		switch entry.Type {
		case raft.LogCommand:
			if _, err := o.machine.Apply(entry.Index, entry.Term, entry.Data); err != nil {
				return err
			}
		case raft.LogConfiguration:
			o.config = raft.DecodeConfiguration(entry.Data)
		default: // raft's internal entries
		}
		o.lastIndex, o.lastTerm = entry.Index, entry.Term
	}
	if o.machine.View().ClusterID == "" {
		return fmt.Errorf("data directory %s has no cluster state", o.dir.Path())
	}
	return nil
}

// Close releases the directory.
func (o *Offline) Close() error {
	var err error
	if o.store != nil {
		err = o.store.Close()
	}
	return errors.Join(err, o.dir.Close())
}

// Summary describes an offline data directory.
type Summary struct {
	Node      string
	Instance  string
	ClusterID string
	Term      uint64 // of the last entry
	Index     uint64 // of the last entry; the survivor with the highest term, then index, has the most data
	View      *fsm.View
	Servers   []consensus.Server
}

// Summary returns a description of the directory.
func (o *Offline) Summary() Summary {
	f := Summary{
		Node: o.dir.NodeID(), Instance: o.dir.Instance(), ClusterID: o.dir.Cluster().ID,
		Term: o.lastTerm, Index: o.lastIndex, View: o.machine.View(),
	}
	nodes := consensus.NodesByInstance(f.View)
	for _, s := range o.config.Servers {
		one := consensus.Server{Instance: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter}
		if n := nodes[one.Instance]; n != nil {
			one.Node = n.ID
		}
		f.Servers = append(f.Servers, one)
	}
	return f
}

// Running returns the other servers whose node port accepts connections. If there are
// any, the quorum may not be lost.
func (o *Offline) Running(ctx context.Context) []consensus.Server {
	var running []consensus.Server
	names := resolve.New(net.DefaultResolver.LookupHost) // a name that does not resolve is no sign that its server is down
	defer names.Close()
	names.Remember(o.dir.Names())
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	}
	for _, s := range o.Summary().Servers {
		if s.Instance == o.dir.Instance() {
			continue
		}
		if conn, err := names.Dial(ctx, s.Address, dial); err == nil {
			_ = conn.Close() // only connecting matters
			running = append(running, s)
		}
	}
	return running
}

// Recover makes this node the only server of a cluster that continues from its state,
// with a new id, a new lineage, and a restore guard until every node has reported its
// inventory (docs/internals/rules.md#s5). Servers of the old cluster are refused, so that lost
// ones that return can neither form a majority with this node nor vote. It returns the
// new cluster id. If it is interrupted, it can be repeated.
func (o *Offline) Recover() (string, error) {
	var self *raft.Server
	for i, s := range o.config.Servers {
		if string(s.ID) == o.dir.Instance() {
			self = &o.config.Servers[i]
		}
	}
	if self == nil {
		return "", fmt.Errorf("node %s is not a server of its cluster: recover another survivor", o.dir.NodeID())
	}
	var state, renewed bytes.Buffer
	view := *o.machine.View()
	if _, err := view.WriteTo(&state); err != nil {
		return "", err
	}
	view.ClusterID = uuid.NewString()
	act := fsm.Act{
		Act: "recover-cluster", Actor: fsm.NodeActor(placement.NodeID(o.dir.NodeID())),
		Reason: "raft recover after the loss of the quorum", Wall: time.Now(),
	}
	if err := fsm.RewriteAs(&state, &view, uuid.NewString(), act, &renewed); err != nil {
		return "", err
	}
	// Replace the id first: with a new id and the old configuration, the node can reach
	// no other server.
	if err := o.dir.ReplaceClusterID(view.ClusterID); err != nil {
		return "", err
	}
	if voters := view.Heartbeat.Timeout; voters > 0 { // store the voters' timeout: a standby uses a longer one
		if err := o.dir.SetHeartbeat(voters); err != nil {
			return "", err
		}
	}
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: self.ID, Address: self.Address}}}
	return view.ClusterID, o.replaceWithSnapshot(renewed.Bytes(), alone)
}

// replaceWithSnapshot replaces the log and all snapshots with one new snapshot, as
// raft.RecoverCluster does.
func (o *Offline) replaceWithSnapshot(state []byte, config raft.Configuration) error {
	_, names := raft.NewInmemTransport("")
	sink, err := o.snapshots.Create(raft.SnapshotVersionMax, o.lastIndex, o.lastTerm, config, 1, names)
	if err != nil {
		return fmt.Errorf("write the new state: %w", err)
	}
	if _, err := sink.Write(state); err != nil {
		return errors.Join(fmt.Errorf("write the new state: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("write the new state: %w", err)
	}
	first, err := o.store.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := o.store.LastIndex()
	if err != nil {
		return err
	}
	return o.store.DeleteRange(first, last)
}
