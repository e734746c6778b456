package catchup

import (
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

const (
	// A follower keeps up if one more request brings it all committed entries, and requests are quick.
	requestEntries = 64
	slowRequest    = 3 * time.Second

	reportAfter = 3 * time.Second  // a shorter delay is not worth a report
	reportFor   = 15 * time.Second // how long a silent follower is still reported
	keepFor     = time.Minute      // how long entries are kept for a silent follower, which may be restarting
	receivedFor = 5 * time.Second  // how long a follower's own count of bytes is used
	rateWindow  = 30 * time.Second // the shortest time over which rates are measured

	// sentOverhead is about how many bytes a request needs for an entry, beside its data.
	sentOverhead = 64
)

// Tracker knows the followers that are behind this leader. The zero value is ready to use.
type Tracker struct {
	mu        sync.Mutex
	term      uint64
	followers map[raft.ServerID]*follower
	written   int64 // bytes of all entries that were stored
}

// follower is a server that is behind.
type follower struct {
	rpc.CatchUp
	index uint64 // the follower's last log index, or that of the snapshot being sent
	// onSnapshot reports whether index is that of a snapshot.
	onSnapshot bool
	since      time.Time
	heardAt    time.Time
	received   int64 // bytes of the snapshot, as the follower has reported
	receivedAt time.Time
	window     window
}

// window is a measurement of rates in progress.
type window struct {
	began   time.Time
	written int64 // Tracker.written at the beginning
	sent    int64
}

func sentBytes(entries []*raft.Log) (n int64) {
	for _, e := range entries {
		n += int64(len(e.Data)) + sentOverhead
	}
	return n
}

// track returns the record of a follower that has just shown that it runs. The caller holds t.mu.
func (t *Tracker) track(id raft.ServerID, term uint64) *follower {
	if term < t.term {
		return new(follower) // a request from an earlier term: the record is discarded
	}
	if term > t.term || t.followers == nil {
		t.term = term
		t.followers = map[raft.ServerID]*follower{}
	}
	f := t.followers[id]
	if f == nil {
		f = &follower{since: time.Now(), window: t.newWindow()}
		t.followers[id] = f
	}
	f.heardAt = time.Now()
	return f
}

func (t *Tracker) newWindow() window { return window{began: time.Now(), written: t.written} }

// recordSent adds bytes that were sent to f. The caller holds t.mu.
func (t *Tracker) recordSent(f *follower, bytes int64) {
	f.window.sent += bytes
	took := time.Since(f.window.began)
	if took < rateWindow {
		return
	}
	f.SendRate = int64(float64(f.window.sent) / took.Seconds())
	f.WriteRate = int64(float64(t.written-f.window.written) / took.Seconds())
	f.window = t.newWindow()
}

// Heard records that a follower has answered a heartbeat.
func (t *Tracker) Heard(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	if f == nil {
		return
	}
	if time.Since(f.heardAt) > reportFor {
		f.window = t.newWindow() // do not let the downtime lower the measured rate
	}
	f.heardAt = time.Now()
}

// Appended records a follower's answer to entries. committed is the leader's commit index.
func (t *Tracker) Appended(
	id raft.ServerID, asked *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
	took time.Duration, committed uint64,
) {
	index := asked.PrevLogEntry + uint64(len(asked.Entries))
	if !answer.Success {
		index = min(asked.PrevLogEntry, answer.LastLog)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if index >= committed || (index+requestEntries >= committed && took < slowRequest) {
		delete(t.followers, id)
		return
	}
	f := t.track(id, asked.Term)
	f.index = index
	f.onSnapshot = false
	t.recordSent(f, sentBytes(asked.Entries))
}

// Transfer is the data of a snapshot on its way to a follower. The follower is tracked only from the first
// Read on, because raft also tries followers that are down.
type Transfer struct {
	Tracker *Tracker
	To      raft.ServerID
	Request *raft.InstallSnapshotRequest
	Data    io.Reader
	OnStart func()

	follower *follower // nil before the first Read
}

// Read implements io.Reader.
func (x *Transfer) Read(b []byte) (int, error) {
	if x.follower == nil {
		x.start()
		x.OnStart()
	}
	n, err := x.Data.Read(b)
	x.Tracker.mu.Lock()
	defer x.Tracker.mu.Unlock()
	x.follower.SnapshotDone += int64(n)
	x.Tracker.recordSent(x.follower, int64(n))
	return n, err
}

func (x *Transfer) start() {
	x.Tracker.mu.Lock()
	defer x.Tracker.mu.Unlock()
	f := x.Tracker.track(x.To, x.Request.Term)
	f.index = x.Request.LastLogIndex
	f.onSnapshot = true
	f.Snapshots++
	f.SnapshotBytes = x.Request.Size
	f.LogDropped = false
	f.receivedAt = time.Time{}
	f.window = x.Tracker.newWindow()
	x.follower = f
}

// End records that the transfer has succeeded or failed.
func (x *Transfer) End() {
	x.Tracker.mu.Lock()
	defer x.Tracker.mu.Unlock()
	if f := x.follower; f != nil {
		f.SnapshotBytes = 0
		f.SnapshotDone = 0
		f.window = x.Tracker.newWindow() // nothing was sent while the follower loaded the snapshot
	}
}

// Received records how many bytes of its snapshot a follower has. The sender's own count includes
// what waits in buffers, which can be megabytes.
func (t *Tracker) Received(id raft.ServerID, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.followers[id]; f != nil && bytes > 0 {
		f.received = bytes
		f.receivedAt = time.Now()
	}
}

// laggingFollowers returns the followers that are behind in a term, and forgets silent ones. The caller holds t.mu.
func (t *Tracker) laggingFollowers(term uint64) map[raft.ServerID]*follower {
	if term != t.term {
		return nil
	}
	maps.DeleteFunc(t.followers, func(_ raft.ServerID, f *follower) bool { return time.Since(f.heardAt) > keepFor })
	return t.followers
}

// Progress returns the followers that are catching up in a term, sorted by instance and without their
// node ids.
func (t *Tracker) Progress(term, committed uint64) []rpc.CatchUp {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []rpc.CatchUp
	for _, id := range slices.Sorted(maps.Keys(t.laggingFollowers(term))) {
		f := t.followers[id]
		if time.Since(f.since) < reportAfter || time.Since(f.heardAt) > reportFor {
			continue
		}
		c := f.CatchUp
		c.Instance = string(id)
		c.Entries = committed - min(f.index, committed)
		if time.Since(f.receivedAt) < receivedFor {
			c.SnapshotDone = min(c.SnapshotDone, f.received)
		}
		all = append(all, c)
	}
	return all
}

// neededEntry is the first entry that the log must keep for a follower. That is the follower's last entry, whose
// term raft reads for the next AppendEntries request.
type neededEntry struct {
	index      uint64
	onSnapshot bool
}

func (t *Tracker) neededEntries(term uint64) []neededEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []neededEntry
	for _, f := range t.laggingFollowers(term) {
		if !f.LogDropped {
			all = append(all, neededEntry{f.index, f.onSnapshot})
		}
	}
	return all
}

// recordCompaction records that the entries before an index are gone.
func (t *Tracker) recordCompaction(before uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.followers {
		if f.index < before {
			f.LogDropped = true
		}
	}
}

func (t *Tracker) recordStored(entries []*raft.Log) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written += sentBytes(entries)
}
