package findings

import "slices"

// whyNeeded returns why a dead node should not be removed, as a sentence, or "". The advice then
// leaves out that command, which would be refused.
func (in *Input) whyNeeded(id string) string {
	if slices.Contains(in.replication().Sealing.Nodes, id) {
		return "Do not remove it while a chain waits for its seal."
	}
	for i := range in.Unreadable {
		c := &in.Unreadable[i]
		h := in.holdersOf(c)
		if c.Content != nil && len(h.checking) == 0 && slices.Equal(h.away, []string{id}) {
			return "It has the last copy of " + c.ID + ", so removing it needs --allow-data-loss."
		}
	}
	return ""
}
