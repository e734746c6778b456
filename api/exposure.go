package api

// Exposure says that a chain has too many copies in one zone or rack, and why.
type Exposure struct {
	Risk    string     `json:"risk"`   // exposed: the loss of the domain would take all copies; crowded: it would not
	Domain  string     `json:"domain"` // zone, rack
	Zone    NullString `json:"zone"`
	Rack    NullString `json:"rack"`
	Copies  int        `json:"copies"`  // in that zone or rack
	Allowed int        `json:"allowed"` // copies that it should have at most
	Hindrance
}

// Hindrance is what keeps a chain from being spread better.
type Hindrance struct {
	// Code is no-room, resource, requirement, down, closed, too-few-nodes, too-few-domains or no-target
	// if no node can help, and else frozen, incomplete, pinned, balance-off, quarantined, cooldown,
	// waiting or moving.
	Code   string     `json:"code"`
	Why    string     `json:"why"`
	Advice NullString `json:"advice"` // what would help; null: only time
}

// ExposedChains counts the chains with one kind of [Exposure]. A chain counts once, with its worst.
type ExposedChains struct {
	Risk    string           `json:"risk"`   // exposed, crowded
	Domain  string           `json:"domain"` // zone, rack
	Chains  int              `json:"chains"`
	Reasons []ExposureReason `json:"reasons"` // the most frequent first
}

// ExposureReason is a hindrance that some chains have in common. Its texts are those of the example.
type ExposureReason struct {
	Chains  int    `json:"chains"` // of the first 100
	Example string `json:"example"`
	Hindrance
}
