package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"runtime"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A snapshot consists of a magic number with the format version, records, an end record,
// and the SHA-256 of everything before. A record has a kind, a length and a body in
// deterministic CBOR. The first record is the header, which counts the others. One record
// holds many chains (see codec_frames.go).
const (
	snapshotMagic   = "HOLDFAST-STATE\x00\x01"
	recordBytesMax  = 64 << 20
	snapshotBufSize = 16 << 10
)

type recordKind uint8

const (
	recHeader recordKind = iota + 1
	recNode
	recChains
	recTombstone
	recUnlisted
	recRequest
	recDecision
	recEnd
	recAudit          // since feature level 3
	recOwner          // since feature level 4
	recLease          // since feature level 4
	recLoads          // since feature level 4
	recVersionHistory // since feature level 6
	recPool           // from here on: feature level 10
	recWorker
	recFormerPoolChain
	recScores // since feature level 13
)

type headerRecord struct {
	ClusterID string               `cbor:"1,keyasint"`
	Name      string               `cbor:"2,keyasint"`
	Lineage   string               `cbor:"3,keyasint"`
	Level     int                  `cbor:"4,keyasint"`
	Revision  placement.Revision   `cbor:"5,keyasint"`
	Index     uint64               `cbor:"6,keyasint"`
	Term      uint64               `cbor:"7,keyasint"`
	Now       placement.Time       `cbor:"8,keyasint"`
	Config    configRecord         `cbor:"9,keyasint"`
	ConfigGen placement.Generation `cbor:"10,keyasint"`
	Freeze    *freezeRecord        `cbor:"11,keyasint,omitempty"`
	Pause     *pauseRecord         `cbor:"12,keyasint,omitempty"`
	Guard     []placement.NodeID   `cbor:"13,keyasint,omitempty"`
	Forced    []forcedRecord       `cbor:"14,keyasint,omitempty"`
	Counts    [5]int               `cbor:"15,keyasint"` // nodes, chains, tombstones, unlisted copies, requests
	History   int                  `cbor:"16,keyasint"`
	Heartbeat *heartbeatRecord     `cbor:"17,keyasint,omitempty"` // nil = never set
	Acts      int                  `cbor:"18,keyasint,omitempty"`
	Owners    int                  `cbor:"19,keyasint,omitempty"`
	LeaseMax  time.Duration        `cbor:"20,keyasint,omitempty"`
	Loads     int                  `cbor:"21,keyasint,omitempty"`
	LoadUnit  int64                `cbor:"22,keyasint,omitempty"`
	Pasts     int                  `cbor:"23,keyasint,omitempty"`
	Recovered recoveries           `cbor:"24,keyasint,omitzero"`
	Pools     poolsRecord          `cbor:"25,keyasint,omitzero"`
	Stretched bool                 `cbor:"26,keyasint,omitempty"`

	// These need feature level 13.
	Churn     churnBuckets `cbor:"27,keyasint,omitempty"`
	UnitLead  int64        `cbor:"28,keyasint,omitempty"` // by how much the unit of the averages exceeds LoadUnit
	Assigned  uint64       `cbor:"29,keyasint,omitempty"`
	Variation uint8        `cbor:"30,keyasint,omitempty"`
	Scores    int          `cbor:"31,keyasint,omitempty"`

	Flows []Flow `cbor:"32,keyasint,omitempty"` // since feature level 14

	MajorityZone *string        `cbor:"33,keyasint,omitzero"`  // since feature level 15
	OutageUntil  placement.Time `cbor:"34,keyasint,omitempty"` // since feature level 15
}

func (v *View) header() headerRecord {
	owners, loads := 0, 0
	if v.Owners != nil {
		owners = v.Owners.Len()
	}
	if v.Loads.Chains != nil {
		loads = v.Loads.Chains.Len()
	}
	if v.Loads.Pooled != nil {
		loads += v.Loads.Pooled.Len()
	}
	return headerRecord{
		ClusterID: v.ClusterID, Name: v.ClusterName, Lineage: v.Lineage, Level: v.FeatureLevel,
		Revision: v.Revision, Index: v.Index, Term: v.Term, Now: v.Now,
		Config: configRecord(v.Config), ConfigGen: v.ConfigGeneration,
		Freeze: (*freezeRecord)(v.Freeze), Pause: (*pauseRecord)(v.RepairPause), Guard: v.RestoreGuard,
		Forced:  convert(v.Forced, func(f placement.Forced) forcedRecord { return forcedRecord(f) }),
		Counts:  [5]int{v.Nodes.Len(), v.Chains.Len(), v.tombstones.Len(), v.unlisted.byNode.Len(), v.requests.Len()},
		History: v.decisions.len(), Heartbeat: heartbeatToRecord(v.Heartbeat), Acts: v.auditLog.len(),
		Owners: owners, LeaseMax: v.LeaseMax, Stretched: v.LeasesStretched, Loads: loads, LoadUnit: v.Loads.Unit,
		Pasts: v.versions.byChain.Len(), Recovered: v.versions.recoveries, Pools: v.pools.header(v.PoolsHeld),
		Churn: v.churn, UnitLead: v.Averages.Unit - v.Loads.Unit, Assigned: v.Assigned, Variation: v.Averages.Variation,
		Flows:        v.scoreFlows,
		Scores:       len(v.Scores),
		MajorityZone: v.majorityZone,
		OutageUntil:  v.outageUntil,
	}
}

// recordWriter writes and hashes records. It stops at the first error.
type recordWriter struct {
	w    *bufio.Writer
	sum  hash.Hash
	n    int64
	err  error
	body bytes.Buffer
	head [1 + binary.MaxVarintLen64]byte
}

func (w *recordWriter) writeBytes(p []byte) {
	if w.err == nil {
		var n int
		n, w.err = w.w.Write(p)
		w.n += int64(n)
		w.sum.Write(p)
	}
}

func (w *recordWriter) writeRecord(kind recordKind, body any) bool {
	w.body.Reset()
	if err := cborModes.enc.MarshalToBuffer(body, &w.body); err != nil && w.err == nil {
		w.err = err
	}
	w.writeBytes(binary.AppendUvarint(append(w.head[:0], byte(kind)), uint64(w.body.Len())))
	w.writeBytes(w.body.Bytes())
	return w.err == nil
}

// writeChains writes all chains in frames.
func (w *recordWriter) writeChains(all placement.Table[placement.ChainID, *placement.Chain]) {
	f := newFrame()
	all.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		f.add(c)
		if f.isFull() {
			w.writeRecord(recChains, &f.frameRecord)
			f.clear()
			runtime.Gosched() // let a waiting Apply run
		}
		return w.err == nil
	})
	if len(f.IDs) > 0 {
		w.writeRecord(recChains, &f.frameRecord)
	}
}

// WriteTo writes the state as a snapshot. Equal states have equal snapshots on every node
// (invariant same-state).
func (v *View) WriteTo(out io.Writer) (int64, error) {
	w := &recordWriter{w: bufio.NewWriterSize(out, snapshotBufSize), sum: sha256.New()}
	w.writeBytes([]byte(snapshotMagic))
	w.writeRecord(recHeader, v.header())
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool { return w.writeRecord(recNode, nodeToRecord(n)) })
	w.writePools(v.pools)
	w.writeChains(v.Chains)
	v.tombstones.Scan(func(_ placement.ChainID, t Tombstone) bool {
		return w.writeRecord(recTombstone, tombstoneRecord(t))
	})
	v.unlisted.byNode.Scan(func(_ string, s UnlistedCopy) bool { return w.writeRecord(recUnlisted, unlistedRecord(s)) })
	v.requests.Scan(func(_ string, r *cachedAnswer) bool {
		return w.writeRecord(recRequest, requestRecord{r.key, r.hash, r.expires, r.answer})
	})
	for i := range v.decisions.len() {
		w.writeRecord(recDecision, historyToRecord(&v.decisions.at(i).value))
	}
	for i := range v.auditLog.len() {
		w.writeRecord(recAudit, actToRecord(&v.auditLog.at(i).value))
	}
	if v.Owners != nil {
		v.Owners.Ascend("", func(_ placement.ChainID, o *placement.Owner) bool {
			return w.writeRecord(recOwner, ownerToRecord(o))
		})
		v.Leases.Ascend(0, func(process placement.Incarnation, l placement.Lease) bool {
			return l.Superseded == placement.Never || w.writeRecord(recLease, leaseRecord{process, l.Superseded})
		})
	}
	w.writeLoads(v.Loads.Chains, v.Averages.Chains)
	w.writeLoads(v.Loads.Pooled, v.Loads.Pooled)
	v.versions.byChain.Scan(func(_ placement.ChainID, p *versionHistory) bool {
		return w.writeRecord(recVersionHistory, versionHistoryToRecord(p))
	})
	for _, t := range v.Scores {
		w.writeRecord(recScores, scoresToRecord(t))
	}
	w.writeBytes([]byte{byte(recEnd)})
	sum := w.sum.Sum(nil)
	w.writeBytes(sum)
	if w.err == nil {
		w.err = w.w.Flush()
	}
	if w.err != nil {
		return w.n, fmt.Errorf("write snapshot: %w", w.err)
	}
	return w.n, nil
}

// errSnapshot is wrapped by errors about snapshots that cannot be used.
var errSnapshot = errors.New("the snapshot cannot be used")
