package findings

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// nodesBehind adds a finding for each node whose log is behind the leader's.
func (r *report) nodesBehind() {
	for _, c := range r.Status.CatchingUp {
		var f *api.Finding
		switch {
		case c.NoSnapshot:
			f = r.add(api.SeverityWarning, "node-cannot-catch-up",
				c.Node+" cannot catch up: the leader cannot read its own snapshot.", progressOf(c),
				"The leader tries to write a new one, or to hand over. If this lasts, check its log and its disk.")
		case c.TooSlow:
			f = r.add(api.SeverityWarning, "node-cannot-catch-up",
				c.Node+" cannot catch up: its link or disk is too slow for the writes.", progressOf(c),
				"Give it a faster link or disk, or write less. It then catches up by itself.")
		default:
			f = r.add(api.SeverityNotice, "node-catching-up",
				c.Node+" is catching up with the leader.", progressOf(c), "")
		}
		f.Nodes = []string{c.Node}
	}
}

// votersBehind returns the voters that are catching up, except those that are down.
func (in *Input) votersBehind(down []string) (behind []string) {
	for _, c := range in.Status.CatchingUp {
		if slices.Contains(in.Status.Voters, c.Node) && !slices.Contains(down, c.Node) {
			behind = append(behind, c.Node)
		}
	}
	return behind
}

func progressOf(c api.CatchUp) string {
	entries := plural.Grouped(int(c.EntriesBehind), "entry", "entries")
	text := "It is " + entries + " behind."
	if c.SnapshotBytes > 0 {
		text = fmt.Sprintf("It has %s of a snapshot of %s, which is %s behind.",
			Bytes(c.ReceivedBytes), Bytes(c.SnapshotBytes), entries)
	}
	if c.SendBytesPerSecond > 0 {
		text += fmt.Sprintf(" It gets %s/s, and the log grows by %s/s.",
			Bytes(c.SendBytesPerSecond), Bytes(c.WriteBytesPerSecond))
	}
	if c.Snapshots > 1 {
		text += " The leader has begun to send it a snapshot " + num(c.Snapshots) + " times."
	}
	if c.LogDropped {
		text += " The leader's log has reached its bound, so it will need another snapshot."
	}
	return text
}
