package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// writeChains lists chains: first those with copies, and then, in a table of their own, those of pools.
func writeChains(ctx context.Context, s *kit.Session, w io.Writer, chains []api.Chain) {
	var copied, pooled []api.Chain
	for i := range chains {
		if chains[i].Spec.Pool == "" {
			copied = append(copied, chains[i])
		} else {
			pooled = append(pooled, chains[i])
		}
	}
	if copied != nil || pooled == nil {
		writeCopied(ctx, s, w, copied)
	}
	if copied != nil && pooled != nil {
		fmt.Fprintln(w)
	}
	if pooled != nil {
		writePooled(w, pooled, s.Now(ctx), s.Wide)
	}
}

func writeCopied(ctx context.Context, s *kit.Session, w io.Writer, chains []api.Chain) {
	owned := slices.ContainsFunc(chains, func(c api.Chain) bool { return c.Owner != nil || c.Vacant != nil })
	head := "CHAIN\tHEALTH\tLIVE COPIES\tSIZE\tOPEN MOVES"
	var now api.ClusterTime
	if owned {
		head += "\t" + lastTitle(chains[0].Stale, "OWNER") + "\tFOR\tTOKEN"
		now = s.Now(ctx)
	}
	fmt.Fprintln(w, head+"\tNODES")
	for i := range chains {
		c := &chains[i]
		size := "-"
		if c.Content != nil {
			size = kit.FormatBytes(c.Content.Size)
		}
		row := fmt.Sprintf("%s\t%s\t%s of %s\t%s\t%d", c.ID, healthWords(c), liveWords(c), number(c.Spec.Desired), size, len(c.Moves))
		if owned {
			row += "\t" + ownerCells(c, now)
		}
		fmt.Fprintln(w, row+"\t"+holders(c))
	}
}

// stuck reports whether a chain lacks copies that may never be made.
func stuck(c api.Chain) bool { return c.Health == "unavailable" || c.Health == "unplaceable" }

// LiveCopies returns the number of live copies of c.
func LiveCopies(c *api.Chain) int {
	n := 0
	for i := range c.Holders {
		if c.Holders[i].Live {
			n++
		}
	}
	return n
}

// liveWords returns the number of live copies, if a leader confirms it.
func liveWords(c *api.Chain) string {
	if c.Stale != "" {
		return "?"
	}
	return strconv.Itoa(LiveCopies(c))
}

// holders lists the nodes of a chain, with the state of copies that are not live.
func holders(c *api.Chain) string {
	var parts []string
	for i := range c.Holders {
		h := &c.Holders[i]
		word := h.Node
		if !h.Live {
			word += " (" + copyState(h) + ")"
		}
		parts = append(parts, word)
	}
	return kit.List(parts)
}

// unreachable is the state of a copy that is ready on a node that is not alive.
const unreachable = "unreachable"

// copyState describes a copy in a word or two.
func copyState(h *api.Holder) string {
	switch {
	case h.Live:
		return "live"
	case h.Phase != "ready":
		return strings.Join(append([]string{h.Phase}, h.Marks...), ", ")
	case len(h.Marks) == 0:
		return unreachable
	}
	return strings.Join(h.Marks, ", ")
}

func number(n *int) string {
	if n == nil {
		return "-"
	}
	return strconv.Itoa(*n)
}

// showChain prints a chain.
func showChain(ctx context.Context, s *kit.Session, c *api.Chain) error {
	c.Stale = cmp.Or(c.Stale, s.Stale())
	defer s.AcceptIf(func() bool { return chainUnchanged(ctx, s, c) })
	if c.Spec.Pool != "" {
		return s.Print(func(w io.Writer) { writePooledChain(ctx, s, w, c) })
	}
	return s.Print(func(w io.Writer) {
		fmt.Fprintf(w, "chain\t%s, %s: %s of %s live\n", c.ID, healthWords(c), liveWords(c), kit.Copies(c.Spec.Desired))
		fmt.Fprintf(w, "wanted\t%s\n", strings.Join(specWords(&c.Spec), ", "))
		if c.Load != nil {
			fmt.Fprintf(w, "load\t%g, as measured\n", *c.Load)
		}
		if c.Content != nil {
			fmt.Fprintf(w, "content\t%s, sha256 %s\n", kit.FormatBytes(c.Content.Size), c.Content.SHA256)
		} else if c.Replication == nil {
			fmt.Fprintln(w, "content\tnone")
		}
		writeOtherVersions(ctx, s, w, c)
		writeChainOwner(ctx, s, w, c)
		writeReplication(w, c)
		fmt.Fprintf(w, "last move\t%s\n", lastMove(ctx, s, c))
		writeCooldown(w, c)
		var now api.ClusterTime
		if len(c.Moves) > 0 || c.Quarantine != nil || c.PinnedUntil != 0 {
			now = s.Now(ctx)
		}
		if c.PinnedUntil != 0 {
			fmt.Fprintf(w, "pinned\tbalance does not move it; ends %s, or with: holdfast chain unpin %s\n",
				kit.FormatUntil(c.PinnedUntil, now), c.ID)
		}
		if q := c.Quarantine; q != nil {
			fmt.Fprintf(w, "quarantine\tends %s; %s in a row failed: %s\n", kit.FormatUntil(q.Until, now),
				plural.Of(q.Failures, "attempt"), kit.Dash(q.Error))
		}
		writeUnreachable(ctx, s, w, c)
		writeMissing(ctx, s, w, c)
		writeExposure(w, c.Exposure)
		writeTroubles(w, c)
		if s.Wide {
			fmt.Fprintf(w, "generation\t%d, revision %d\n", c.Generation, c.Revision)
		}
		if r := c.Replication; r != nil && len(r.Copies) > 0 {
			writeStandings(w, c)
		} else {
			writeHolders(w, c.Holders, c.Stale, s.Wide)
		}
		if len(c.Moves) > 0 {
			fmt.Fprintln(w)
			writeMoves(w, c.Moves, now, s.Wide)
		}
	})
}

// lastMove says when a copy of a chain last moved, and why.
func lastMove(ctx context.Context, s *kit.Session, c *api.Chain) string {
	if c.LastRebalance == 0 {
		return "never"
	}
	text := "not in the recent history"
	filter := client.DecisionFilter{Chain: c.ID, Limit: api.LimitDefault}
	if l, err := s.Decisions(ctx, filter, s.AsBefore()...); err == nil {
		for _, d := range l.Decisions {
			if d.ClusterTime == c.LastRebalance && d.From != "" && d.To != "" {
				text = fmt.Sprintf("%s, from %s to %s (%s)", kit.FormatAgo(d.WallTime), d.From, d.To, d.Cause)
			}
		}
	}
	return text
}

// writeCooldown says when the rebalancer may move a chain again, if it has ever moved.
func writeCooldown(w io.Writer, c *api.Chain) {
	if c.LastRebalance == 0 {
		return
	}
	left := "ended"
	if c.CooldownRemaining > 0 {
		left = kit.FormatSpan(time.Duration(c.CooldownRemaining)) + " left"
	}
	stamp := time.Duration(c.LastRebalance).Seconds()
	fmt.Fprintf(w, "cooldown\t%s (last_rebalance %.3f)\n", left, stamp)
}

// writeUnreachable says what is wrong with the nodes of a chain, and when unreachable copies are replaced.
func writeUnreachable(ctx context.Context, s *kit.Session, w io.Writer, c *api.Chain) {
	var nodes []string
	for i := range c.Holders {
		id := c.Holders[i].Node
		n, err := s.Node(ctx, id, s.AsBefore()...)
		if err == nil {
			for _, t := range troubles(n) {
				fmt.Fprintf(w, "%s\t%s: %s\n", t.State, id, t.Why)
			}
		}
		if copyState(&c.Holders[i]) != unreachable {
			continue
		}
		if err == nil && n.Maintenance != nil {
			fmt.Fprintf(w, "unreachable\t%s; the copy stays until the maintenance of the node ends\n", id)
		} else {
			nodes = append(nodes, id)
		}
	}
	if nodes == nil {
		return
	}
	if LiveCopies(c) == 0 && c.Spec.Acks == nil { // a new copy of a database begins empty, and needs no source
		fmt.Fprintf(w, "unreachable\t%s; the copy cannot be replaced, because no live copy is left to copy from\n",
			kit.List(nodes))
		return
	}
	delay := c.Spec.RepairDelay
	if delay == nil {
		cfg, err := s.Config(ctx, s.AsBefore()...)
		if err != nil {
			return
		}
		delay = &cfg.RepairDelay
	}
	fmt.Fprintf(w, "unreachable\t%s; the copy is replaced after %s without contact, if another node can hold it\n",
		kit.List(nodes), kit.FormatSpan(time.Duration(*delay)))
}

// writeMissing says why no copy is being made of a chain that needs one. An unplaceable
// chain has the reasons itself, and a copy that is unreachable may return.
func writeMissing(ctx context.Context, s *kit.Session, w io.Writer, c *api.Chain) {
	busy := len(c.Moves) > 0 || slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return !h.Live })
	if busy || s.Answer.Leaderless.Load() || c.Health != "under" && c.Health != "unavailable" {
		return
	}
	e, err := s.Explain(ctx, c.ID)
	if err != nil || e.Action != "none" {
		return
	}
	why := e.Text
	if len(e.Candidates) > 0 && !slices.ContainsFunc(e.Candidates, func(c api.Candidate) bool { return c.Eligible }) {
		why = "no node can take a copy, for example: " + strings.Join(reasons(&e.Candidates[0], false), ", ")
	}
	fmt.Fprintf(w, "missing\t%s\n\tto see all nodes: holdfast chain explain %s\n", why, c.ID)
}

// writeTroubles says why a chain is unplaceable, and which unused data nodes have for it.
func writeTroubles(w io.Writer, c *api.Chain) {
	title := "unplaceable"
	for i := range c.Unplaceable {
		fmt.Fprintf(w, "%s\t%s\n", title, obstacle(&c.Unplaceable[i]))
		title = ""
	}
	if c.Shortfall != "" {
		fmt.Fprintf(w, "lacks copies\t%s\n", c.Shortfall)
	}
	if c.NeedsRoom != "" {
		fmt.Fprintf(w, "needs room\t%s\n", c.NeedsRoom)
	}
	if len(c.Unadopted) > 0 {
		fmt.Fprintf(w, "other data\tunused and kept, on %s. Only if nobody needs it, delete it:\n", kit.List(c.Unadopted))
		fmt.Fprintf(w, "\tholdfast node orphans %s --purge %s --reason TEXT\n", c.Unadopted[0], c.ID)
	}
}

// writeHolders lists the copies of a chain. There are more columns if one has an error.
func writeHolders(w io.Writer, holders []api.Holder, stale string, wide bool) {
	if len(holders) == 0 {
		return
	}
	wide = wide || slices.ContainsFunc(holders, func(h api.Holder) bool { return h.Error != "" })
	head := "\nNODE\tCOPY\tADDRESS"
	if wide {
		head += "\tEPOCH\tCOPIED FROM\tERROR"
	}
	fmt.Fprintln(w, head)
	for i := range holders {
		h := &holders[i]
		row := fmt.Sprintf("%s\t%s\t%s", h.Node, lastKnown(stale, copyState(h)), kit.Dash(h.Address))
		if wide {
			row += fmt.Sprintf("\t%d\t%s\t%s", h.Epoch, kit.Dash(h.Source), kit.Dash(h.Error))
		}
		fmt.Fprintln(w, row)
	}
}

// obstacle says why some nodes cannot take a copy.
func obstacle(o *api.Obstacle) string {
	names := strings.Join(o.Examples, ", ")
	if o.Nodes > len(o.Examples) {
		names += ", …"
	}
	return fmt.Sprintf("%s (%s): %s", plural.Of(o.Nodes, "node"), names, o.Why)
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// formatScore formats a score, or returns a dash for nil.
func formatScore(s *float64) string {
	if s == nil {
		return "-"
	}
	return fmt.Sprintf("%.3f", *s)
}

// inParentheses returns " (detail)", or nothing for an empty detail.
func inParentheses(detail string) string {
	if detail == "" {
		return ""
	}
	return " (" + detail + ")"
}

// chainUnchanged reads a chain again, and reports whether its record, its copies and its owner are the same.
// The revision of the chain is not enough, because a copy stops being live when only its node changes.
func chainUnchanged(ctx context.Context, s *kit.Session, c *api.Chain) bool {
	again, err := s.Chain(ctx, c.ID, s.AsBefore()...)
	return err == nil && again.Revision == c.Revision && again.Health == c.Health &&
		cmp.Or(again.Stale, s.Stale()) == c.Stale &&
		reflect.DeepEqual(again.Holders, c.Holders) && reflect.DeepEqual(again.Owner, c.Owner)
}
