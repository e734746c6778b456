package api

// JoinStatus says why the answering node is not in a cluster yet.
type JoinStatus struct {
	Waiting string       `json:"waiting"` // what it waits for
	Seeds   []SeedStatus `json:"seeds"`
}

// SeedStatus is the last answer from one address of a seed.
type SeedStatus struct {
	Seed    string `json:"seed"`    // as in --join
	Address string `json:"address"` // what it resolves to, or else the seed
	// Code is pending, unresolved, connection-refused, no-answer, api-port, other-program, self,
	// gossip-key-missing, gossip-key-unexpected, gossip-key-differs, tls-missing, tls-unexpected, other-ca,
	// certificate-expired, certificate-rejected, other-cluster, same-directory, no-cluster, no-leader,
	// joining or not-admitted. Later releases may add codes.
	Code   string `json:"code"`
	Answer string `json:"answer"`           // the same in words
	Detail string `json:"detail,omitempty"` // the words of the other node, or of the system
	Advice string `json:"advice"`
}
