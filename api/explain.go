package api

// NodeExplanation is the answer to GET /v1/nodes/{id}/explain: why a node gets copies or
// not, and whether it keeps those that it has. It covers the first chains by id.
type NodeExplanation struct {
	Node   string       `json:"node"`
	Open   bool         `json:"open"`   // it may get copies of some chains
	Text   NullString   `json:"text"`   // why not, or why it gets few
	Held   []ChainGroup `json:"held"`   // chains with a copy on the node
	Others []ChainGroup `json:"others"` // chains without one; empty unless open

	// Trouble says what is unusual about the node and why, in sentences.
	Trouble NullString `json:"trouble"`
}

// ChainGroup is a number of chains with the same explanation for a node.
type ChainGroup struct {
	Chains  int        `json:"chains"`
	Action  string     `json:"action"` // as in [Explanation]
	Cause   NullString `json:"cause"`
	Gate    NullString `json:"gate"`    // the first gate that failed
	Code    NullString `json:"code"`    // why the node is not eligible
	Example string     `json:"example"` // a chain of the group
	Text    string     `json:"text"`    // the explanation of the example
}
