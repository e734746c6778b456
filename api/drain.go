package api

// Drain is the progress of a drain, which moves all copies off a node for good.
type Drain struct {
	Left     int         `json:"left"`   // copies that are still on the node
	Moving   int         `json:"moving"` // copies that are being replaced or deleted
	Stuck    []StuckCopy `json:"stuck"`  // copies that cannot leave until something changes: the first 100
	StuckAll int         `json:"stuck_total"`
	Total    int         `json:"total"` // copies on the node when the drain began; 0: unknown
	Began    ClusterTime `json:"began"`
	Deadline ClusterTime `json:"deadline"`
	Estimate *Seconds    `json:"estimate"` // until the copies that are not stuck have left; null: unknown

	// Members counts the databases of which the node is still a member. The drain ends only at 0.
	Members int `json:"members,omitempty" required:"false"`
	// Waiting has the first 100 copies that wait for a replica to catch up, or to leave the members.
	Waiting []WaitingCopy `json:"waiting,omitempty" required:"false"`
}

// StuckCopy is a copy that cannot leave its node until something changes.
type StuckCopy struct {
	Chain string `json:"chain"`
	Why   string `json:"why"`
	Help  string `json:"help"` // what would let it leave
}

// DrainForecast is the answer to GET /v1/nodes/{id}/drain: what a drain of the node would do
// now. It is computed with a copy of the state, so it includes the space that the other
// nodes have.
type DrainForecast struct {
	Copies   int         `json:"copies"` // on the node
	Bytes    int64       `json:"bytes"`  // of these copies
	Stuck    []StuckCopy `json:"stuck"`  // copies that could not leave: the first 100
	StuckAll int         `json:"stuck_total"`
	More     bool        `json:"more"` // the node has too many copies to plan them all: more may get stuck

	// Warnings names the old copies with unsaved writes that new ones would replace.
	Warnings []string `json:"warnings,omitempty" required:"false"`
}
