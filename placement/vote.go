package placement

// WhyNoVote returns why the node should not be a Raft voter, as in "it is drained". It returns "" if the node
// may vote (docs/internals/rules.md#s16).
func (n *Node) WhyNoVote() string {
	switch {
	case n.NonVoter:
		return "it was started with --voter=false"
	case n.Eligibility == Drained:
		return "it is drained"
	}
	return ""
}
