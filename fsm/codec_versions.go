package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// Records of the snapshot for kept versions. All need feature level 6.

type versionHistoryRecord struct {
	Chain    placement.ChainID  `cbor:"1,keyasint"`
	Versions []versionRecord    `cbor:"2,keyasint,omitempty"`
	Refused  []refusedUpload    `cbor:"3,keyasint,omitempty"`
	Gaps     []lostRange        `cbor:"4,keyasint,omitempty"`
	Search   placement.Revision `cbor:"5,keyasint,omitempty"`
	Chosen   placement.Revision `cbor:"6,keyasint,omitempty"`
	Fenced   placement.Token    `cbor:"7,keyasint,omitempty"`
}

type versionRecord struct {
	State     VersionState        `cbor:"1,keyasint"`
	SHA256    string              `cbor:"2,keyasint,omitempty"`
	SizeBytes int64               `cbor:"3,keyasint,omitempty"`
	Copies    []versionCopyRecord `cbor:"4,keyasint,omitempty"`
	Spec      *specRecord         `cbor:"5,keyasint,omitempty"`
	Kept      placement.Revision  `cbor:"6,keyasint"`
	Expires   placement.Time      `cbor:"7,keyasint,omitempty"`
	WallMs    int64               `cbor:"8,keyasint,omitempty"`
	Actor     string              `cbor:"9,keyasint,omitempty"`
	Reason    string              `cbor:"10,keyasint,omitempty"`

	Data        string             `cbor:"11,keyasint,omitempty"` // from here on: feature level 12
	Replication *replicationRecord `cbor:"12,keyasint,omitempty"`
}

type versionCopyRecord struct {
	Node  placement.NodeID `cbor:"1,keyasint"`
	Epoch placement.Epoch  `cbor:"2,keyasint"`
	Order Order            `cbor:"3,keyasint,omitempty"`
}

func versionHistoryToRecord(p *versionHistory) versionHistoryRecord {
	return versionHistoryRecord{
		p.chain, convert(p.versions, versionToRecord), p.refusedUploads, p.lostRanges, p.searchSince, p.autoChosenVersion,
		p.fencedToken,
	}
}

func versionToRecord(v Version) versionRecord {
	r := versionRecord{
		State: v.State, SHA256: v.SHA256, SizeBytes: v.SizeBytes,
		Copies: convert(v.Copies, func(c VersionCopy) versionCopyRecord { return versionCopyRecord(c) }),
		Kept:   v.Kept, Expires: v.Expires, WallMs: wallToMs(v.Wall), Actor: v.Actor, Reason: v.Reason,
		Data: v.Data, Replication: replicationToRecord(v.Replication),
	}
	if v.Spec != nil {
		r.Spec = new(specToRecord(*v.Spec))
	}
	return r
}

func (s *loader) loadVersionHistory(r *versionHistoryRecord) {
	s.versions.set(&versionHistory{
		r.Chain, convert(r.Versions, s.loadVersion), r.Refused, r.Gaps, r.Search, r.Chosen, r.Fenced,
	})
}

func (s *loader) loadVersion(r versionRecord) Version {
	v := Version{
		State: r.State, SHA256: r.SHA256, SizeBytes: r.SizeBytes,
		Copies: convert(r.Copies, func(c versionCopyRecord) VersionCopy { return VersionCopy{s.intern(c.Node), c.Epoch, c.Order} }),
		Kept:   r.Kept, Expires: r.Expires, Wall: wallFromMs(r.WallMs), Actor: r.Actor, Reason: r.Reason,
	}
	if r.Spec != nil {
		v.Spec = s.specs.intern(new(r.Spec.spec()))
	}
	if v.Spec != nil && v.Spec.Acks != nil {
		v.Data = r.Data
		v.Replication = r.Replication.replication()
	}
	if v.State == VersionDeleted && v.Spec == nil { // only a forged snapshot has this
		v.State = VersionReplaced
	}
	return v
}
