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
	entriesPerRequest = 64
	slowRequestAfter  = 3 * time.Second

	reportLagAfter   = 3 * time.Second  // a shorter delay is not worth a report
	reportSilentFor  = 15 * time.Second // how long a silent follower is still reported
	keepEntriesFor   = time.Minute      // how long entries are kept for a silent follower, which may be restarting
	receivedBytesTTL = 5 * time.Second  // how long a follower's own count of bytes is used
	rateWindow       = 30 * time.Second // the shortest time over which rates are measured

	// entryOverheadBytes is about how many bytes a request needs for an entry, beside its data.
	entryOverheadBytes = 64
)

// Tracker knows the followers that are behind this leader. The zero value is ready to use.
type Tracker struct {
	mu           sync.Mutex
	term         uint64
	followers    map[raft.ServerID]*follower
	writtenBytes int64 // bytes of all entries that were stored
}

// follower is a server that is behind.
type follower struct {
	rpc.CatchUp
	index uint64 // the follower's last log index, or that of the snapshot being sent
	// isSnapshotIndex reports whether index is that of a snapshot.
	isSnapshotIndex bool
	behindSince     time.Time
	heardAt         time.Time
	receivedBytes   int64 // bytes of the snapshot, as the follower has reported
	receivedAt      time.Time
	rateSample      rateSample
}

// rateSample counts bytes over one interval, to compare a follower's transfer rate with the growth of the
// log.
type rateSample struct {
	startedAt      time.Time
	writtenAtStart int64 // Tracker.writtenBytes when the measurement began
	sentBytes      int64
}

func sentBytes(entries []*raft.Log) (n int64) {
	for _, e := range entries {
		n += int64(len(e.Data)) + entryOverheadBytes
	}
	return n
}

// trackFollower records that a follower was just heard from, and returns its record, which it creates if
// needed. The caller holds t.mu.
func (t *Tracker) trackFollower(id raft.ServerID, term uint64) *follower {
	if term < t.term {
		return new(follower) // a request from an earlier term: the record is discarded
	}
	if term > t.term || t.followers == nil {
		t.term = term
		t.followers = map[raft.ServerID]*follower{}
	}
	f := t.followers[id]
	if f == nil {
		f = &follower{behindSince: time.Now(), rateSample: t.newRateSample()}
		t.followers[id] = f
	}
	f.heardAt = time.Now()
	return f
}

func (t *Tracker) newRateSample() rateSample {
	return rateSample{startedAt: time.Now(), writtenAtStart: t.writtenBytes}
}

// recordSent adds bytes that were sent to f. The caller holds t.mu.
func (t *Tracker) recordSent(f *follower, bytes int64) {
	f.rateSample.sentBytes += bytes
	took := time.Since(f.rateSample.startedAt)
	if took < rateWindow {
		return
	}
	f.SendRate = int64(float64(f.rateSample.sentBytes) / took.Seconds())
	f.WriteRate = int64(float64(t.writtenBytes-f.rateSample.writtenAtStart) / took.Seconds())
	f.rateSample = t.newRateSample()
}

// Heard records that a follower has answered a heartbeat.
func (t *Tracker) Heard(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	if f == nil {
		return
	}
	if time.Since(f.heardAt) > reportSilentFor {
		f.rateSample = t.newRateSample() // do not let the downtime lower the measured rate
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
	if index >= committed || (index+entriesPerRequest >= committed && took < slowRequestAfter) {
		delete(t.followers, id)
		return
	}
	f := t.trackFollower(id, asked.Term)
	f.index = index
	f.isSnapshotIndex = false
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
	f := x.Tracker.trackFollower(x.To, x.Request.Term)
	f.index = x.Request.LastLogIndex
	f.isSnapshotIndex = true
	f.Snapshots++
	f.SnapshotBytes = x.Request.Size
	f.LogDropped = false
	f.receivedAt = time.Time{}
	f.rateSample = x.Tracker.newRateSample()
	x.follower = f
}

// End records that the transfer has succeeded or failed.
func (x *Transfer) End() {
	x.Tracker.mu.Lock()
	defer x.Tracker.mu.Unlock()
	if f := x.follower; f != nil {
		f.SnapshotBytes = 0
		f.SnapshotDone = 0
		f.rateSample = x.Tracker.newRateSample() // nothing was sent while the follower loaded the snapshot
	}
}

// Received records how many bytes of its snapshot a follower has. The sender's own count includes
// what waits in buffers, which can be megabytes.
func (t *Tracker) Received(id raft.ServerID, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.followers[id]; f != nil && bytes > 0 {
		f.receivedBytes = bytes
		f.receivedAt = time.Now()
	}
}

// laggingFollowers returns the followers that are behind in a term, and forgets silent ones. The caller holds t.mu.
func (t *Tracker) laggingFollowers(term uint64) map[raft.ServerID]*follower {
	if term != t.term {
		return nil
	}
	maps.DeleteFunc(t.followers, func(_ raft.ServerID, f *follower) bool { return time.Since(f.heardAt) > keepEntriesFor })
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
		if time.Since(f.behindSince) < reportLagAfter || time.Since(f.heardAt) > reportSilentFor {
			continue
		}
		c := f.CatchUp
		c.Instance = string(id)
		c.Entries = committed - min(f.index, committed)
		if time.Since(f.receivedAt) < receivedBytesTTL {
			c.SnapshotDone = min(c.SnapshotDone, f.receivedBytes)
		}
		all = append(all, c)
	}
	return all
}

// neededEntry is the first entry that the log must keep for a follower. That is the follower's last entry, whose
// term raft reads for the next AppendEntries request.
type neededEntry struct {
	index           uint64
	isSnapshotIndex bool
}

func (t *Tracker) neededEntries(term uint64) []neededEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []neededEntry
	for _, f := range t.laggingFollowers(term) {
		if !f.LogDropped {
			all = append(all, neededEntry{f.index, f.isSnapshotIndex})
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
	t.writtenBytes += sentBytes(entries)
}
