package api

// AdoptRequest is the body of POST /v1/chains:adopt, which creates chains for reported
// copies whose chain does not exist. No data is copied.
type AdoptRequest struct {
	Node    NullString `json:"node" required:"false"`    // only chains that this node has a copy of; if copies differ, its copy is used
	Prefix  NullString `json:"prefix" required:"false"`  // only chains whose id has this prefix
	Desired *int       `json:"desired" required:"false"` // null: as recorded, or else the number of existing copies
	DryRun  bool       `json:"dry_run" required:"false"` // change nothing, but show what the scheduler would do
	After   NullString `json:"after" required:"false"`   // next of the previous page
	Reason  NullString `json:"reason" required:"false"`
	// Acks is for the copies of adapters. Default: what their nodes have recorded; without a record 1, or 0 if
	// only one node has an adapter.
	Acks *int `json:"acks,omitempty" required:"false"`
}

// Adoption is the answer: at most [BatchChainsMax] chains, sorted by id. The call may be
// repeated; existing chains are not listed again.
type Adoption struct {
	Chains []AdoptedChain `json:"chains"`
	Next   NullString     `json:"next"`
	// Afterwards is what the scheduler would do once all selected chains are adopted,
	// those of later pages included. Only the first page of a dry run of at most
	// [ForecastChainsMax] chains has it.
	Afterwards *Forecast `json:"afterwards"`
}

// AdoptedChain is a chain that was adopted, or would be with dry_run. With a code, it was
// refused.
type AdoptedChain struct {
	ID      string     `json:"id"`
	Nodes   []string   `json:"nodes"`   // whose copies are adopted; with a code, all that have a copy
	SHA256  NullString `json:"sha256"`  // null: not reported
	Size    int64      `json:"size"`    // bytes of one copy
	Desired int        `json:"desired"` // 0 with a code
	Code    NullString `json:"code"`    // why it is refused
	Detail  NullString `json:"detail"`
	// Acks is set for the copies of adapters. Such a chain waits for a grant.
	Acks *int `json:"acks,omitempty" required:"false"`
	// Spec is the last one that the nodes have recorded for the copies of adapters, with the request's desired and
	// acks. Without it, the chain has no labels and no other settings.
	Spec *Spec `json:"spec,omitempty" required:"false"`
	// Warnings say what is doubtful about the spec, such as a port that another chain has.
	Warnings []string `json:"warnings,omitempty" required:"false"`
}

// ForecastChainsMax limits the chains of a forecast, which is computed on the leader.
const ForecastChainsMax = 100_000

// Forecast is what the scheduler would do next if nothing else changed. It ignores the
// limits of concurrent moves, a freeze and a repair pause.
type Forecast struct {
	Moves  int             `json:"moves"`
	Bytes  int64           `json:"bytes"` // to be copied
	More   bool            `json:"more"`  // there are more moves than these
	Causes []ForecastCause `json:"causes"`
}

// ForecastCause is the part of a forecast with one cause.
type ForecastCause struct {
	Cause    string         `json:"cause"` // forced, repair, drain, constraint, excess, balance
	Moves    int            `json:"moves"`
	Bytes    int64          `json:"bytes"`
	Examples []ForecastMove `json:"examples"` // the first of them
}

// ForecastMove is one move of a forecast. A repair has no from, and the drop of an excess
// copy has no to.
type ForecastMove struct {
	Chain string     `json:"chain"`
	From  NullString `json:"from"`
	To    NullString `json:"to"`
}
