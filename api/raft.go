package api

// RaftState is the answer to GET /v1/raft: the raft configuration as known to the answering
// node.
type RaftState struct {
	Node        string       `json:"node"` // the answering node
	Leader      *Leader      `json:"leader"`
	Term        uint64       `json:"term"`
	Index       uint64       `json:"index"`        // last entry applied by the answering node
	CommitIndex uint64       `json:"commit_index"` // as known to the answering node
	Servers     []RaftServer `json:"servers"`
}

// RaftServer is a server of the raft configuration. Only the leader knows Match and
// LastContact.
type RaftServer struct {
	Node        NullString `json:"node"` // null: it has not announced itself
	Instance    string     `json:"instance"`
	Address     string     `json:"address"` // of its node port
	Voter       bool       `json:"voter"`
	NonVoter    bool       `json:"non_voter,omitempty"` // it was started with --voter=false
	Leader      bool       `json:"leader"`
	Match       *uint64    `json:"match"`        // last entry in its log; null: unknown
	LastContact *Seconds   `json:"last_contact"` // time since then; null: unknown
}

// TransferRequest is the body of POST /v1/raft/transfer.
type TransferRequest struct {
	To     NullString `json:"to" required:"false"` // null: any voter
	Reason NullString `json:"reason" required:"false"`
}

// Restored is the answer to PUT /v1/snapshot.
type Restored struct {
	Lineage  string   `json:"lineage"` // the new one
	Revision uint64   `json:"revision"`
	Missing  []string `json:"missing"` // nodes whose inventory the restore guard is waiting for
}
