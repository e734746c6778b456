package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// BindNode binds the directory permanently to a node id. It fails if the directory
// belongs to another node.
func (d *Dir) BindNode(nodeID string) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if d.nodeID == nodeID {
		return nil
	}
	if d.nodeID != "" {
		return fmt.Errorf("data directory %s belongs to node %q, not to %q: start it with --node-id %s or choose another directory", d.path, d.nodeID, nodeID, d.nodeID)
	}
	if nodeID == "" {
		return errors.New("a data directory cannot be bound to an empty node id")
	}
	if err := d.writeLine(nodeIDFile, nodeID); err != nil {
		return err
	}
	d.fieldsMu.Lock()
	defer d.fieldsMu.Unlock()
	d.nodeID = nodeID
	return nil
}

// BindName binds the directory to a cluster name. It fails if the directory belongs to a
// cluster with another name. A node that has never joined or pledged may correct the name.
func (d *Dir) BindName(name string) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if d.cluster.Name == name {
		return nil
	}
	if _, pledged, err := d.Pledge(); d.cluster.Name != "" && (d.WasMember() || pledged || err != nil) {
		return fmt.Errorf("data directory %s belongs to cluster %q, not to %q: "+
			"start it with --cluster %s or choose another directory",
			d.path, d.cluster.Name, name, shell.Word(d.cluster.Name))
	}
	return d.saveCluster(Cluster{Name: name, ID: d.cluster.ID, Former: d.cluster.Former})
}

// SetClusterID binds the directory to a cluster id. It fails if the directory already has
// another one.
func (d *Dir) SetClusterID(id string) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if d.cluster.ID == id {
		return nil
	}
	if d.cluster.ID != "" {
		return fmt.Errorf("data directory %s belongs to cluster id %s, not to %s: check --join; to move the node and its content to "+
			"that cluster, run: holdfast raft recover --rejoin --data-dir %s", d.path, d.cluster.ID, id, shell.Word(d.path))
	}
	return d.saveCluster(Cluster{Name: d.cluster.Name, ID: id, Former: d.cluster.Former})
}

// ReplaceClusterID changes the cluster id after a recovery.
func (d *Dir) ReplaceClusterID(id string) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return d.saveCluster(Cluster{Name: d.cluster.Name, ID: id, Former: d.cluster.allIDs()})
}

// Reset prepares the directory to rejoin a cluster as a new instance with the same node
// id. It moves raft's files aside, returns their new path, and removes the pledge. If it
// is interrupted, the node refuses to start until Reset is repeated.
func (d *Dir) Reset() (aside string, err error) {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	aside = d.filePath(oldRaftDirPrefix + d.instance)
	_ = os.Remove(d.filePath(raftDir)) // succeeds only if empty, as when the node was started after an interrupted Reset
	err = os.Rename(d.filePath(raftDir), aside)
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = os.Remove(d.filePath(pledgeFile)) // an old pledge would allow other nodes than the leader to send raft messages
	}
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = SyncDir(d.path)
	}
	if err != nil {
		return "", fmt.Errorf("move raft's files aside: %w", err)
	}
	instance := placement.NextInstance(d.instance)
	if err := d.writeLine(instanceFile, instance); err != nil {
		return "", err
	}
	d.instance = instance
	if err := d.setDamagedAside(); err != nil { // safe only now that the directory has a new instance
		return "", fmt.Errorf("move damaged files aside: %w", err)
	}
	if d.nodeID == "" { // the node id is lost: drop the cluster file too, so that the next start writes both
		return aside, d.forgetCluster()
	}
	return aside, d.saveCluster(Cluster{Name: d.cluster.Name, Former: d.cluster.allIDs()})
}

// forgetCluster durably removes the file that holds the cluster's name and ids.
func (d *Dir) forgetCluster() error {
	if err := os.Remove(d.filePath(clusterFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return SyncDir(d.path)
}

// allIDs returns all ids that the cluster has had, including the current one.
func (c Cluster) allIDs() []string {
	if c.ID == "" || slices.Contains(c.Former, c.ID) {
		return c.Former
	}
	return append(slices.Clone(c.Former), c.ID)
}

func (d *Dir) saveCluster(cluster Cluster) error {
	data, err := json.Marshal(cluster)
	if err != nil {
		return err
	}
	if err := d.writeLine(clusterFile, string(data)); err != nil {
		return err
	}
	d.fieldsMu.Lock()
	defer d.fieldsMu.Unlock()
	d.cluster = cluster
	return nil
}

// SetHeartbeat stores the cluster's heartbeat timeout for the next start.
func (d *Dir) SetHeartbeat(heartbeat time.Duration) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return d.writeLine(heartbeatFile, heartbeat.String())
}

// Pledge returns the stored pledge; ok is false if there is none.
func (d *Dir) Pledge() (record json.RawMessage, ok bool, err error) {
	ok, err = readJSON(d.filePath(pledgeFile), &record)
	return record, ok, err
}

// SetPledge stores the node's pledge durably.
func (d *Dir) SetPledge(record json.RawMessage) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	line, err := json.Marshal(record) // ensures that it is one line
	if err != nil {
		return fmt.Errorf("encode the pledge: %w", err)
	}
	return d.writeLine(pledgeFile, string(line))
}

// ClearPledge removes the pledge durably.
func (d *Dir) ClearPledge() error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if d.beforeWrite != nil {
		if err := d.beforeWrite(pledgeFile); err != nil {
			return fmt.Errorf("remove %s: %w", d.filePath(pledgeFile), err)
		}
	}
	err := os.Remove(d.filePath(pledgeFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the pledge: %w", err)
	}
	if err := SyncDir(d.path); err != nil {
		return fmt.Errorf("remove the pledge: %w", err)
	}
	return nil
}

// Withdrawn returns the numbers of withdrawn proposals.
func (d *Dir) Withdrawn() (numbers []string, err error) {
	_, err = readJSON(d.filePath(withdrawnFile), &numbers)
	return numbers, err
}

// SetWithdrawn stores the numbers of withdrawn proposals durably.
func (d *Dir) SetWithdrawn(numbers []string) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	line, err := json.Marshal(numbers)
	if err != nil {
		return fmt.Errorf("encode the withdrawn numbers: %w", err)
	}
	return d.writeLine(withdrawnFile, string(line))
}

// Owner identifies a process that could own chains. Once another process has locked the directory during
// the same boot of the machine, the recorded process is known to have ended.
type Owner struct {
	Boot        string                `json:"boot"`
	Incarnation placement.Incarnation `json:"incarnation"`
	// Program means that a separate service program served the chains. That program may outlive the recorded
	// process; see [Dir.ProgramEnded].
	Program bool `json:"program,omitempty"`
	// FailedStop means that the process has begun to stop, and that its service is not known to have saved its
	// chains. The next process tells the cluster (docs/internals/rules.md#s38).
	FailedStop bool `json:"failed_stop,omitempty"`
}

// Owner returns the last process that was stored, or the zero value.
func (d *Dir) Owner() (Owner, error) {
	var o Owner
	_, err := readJSON(d.filePath(ownerFile), &o)
	return o, err
}

// SetOwner stores the current process durably. It must be called before the process owns anything.
func (d *Dir) SetOwner(o Owner) error {
	return d.writeJSON(ownerFile, o)
}
