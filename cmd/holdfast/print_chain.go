package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// writeChains lists chains: first those with copies, and then, in a table of their own, those of pools.
func (s *session) writeChains(ctx context.Context, w io.Writer, chains []api.Chain) {
	var copied, pooled []api.Chain
	for i := range chains {
		if chains[i].Spec.Pool == "" {
			copied = append(copied, chains[i])
		} else {
			pooled = append(pooled, chains[i])
		}
	}
	if copied != nil || pooled == nil {
		s.writeCopied(ctx, w, copied)
	}
	if copied != nil && pooled != nil {
		fmt.Fprintln(w)
	}
	if pooled != nil {
		writePooled(w, pooled, s.now(ctx), s.wide)
	}
}

func (s *session) writeCopied(ctx context.Context, w io.Writer, chains []api.Chain) {
	owned := slices.ContainsFunc(chains, func(c api.Chain) bool { return c.Owner != nil || c.Vacant != nil })
	head := "CHAIN\tHEALTH\tLIVE COPIES\tSIZE\tOPEN MOVES"
	var now api.ClusterTime
	if owned {
		head += "\t" + lastTitle(chains[0].Stale, "OWNER") + "\tFOR\tTOKEN"
		now = s.now(ctx)
	}
	fmt.Fprintln(w, head+"\tNODES")
	for i := range chains {
		c := &chains[i]
		size := "-"
		if c.Content != nil {
			size = formatBytes(c.Content.Size)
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

func live(c *api.Chain) int {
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
	return strconv.Itoa(live(c))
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
	return list(parts)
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
func (s *session) showChain(ctx context.Context, c *api.Chain) error {
	c.Stale = cmp.Or(c.Stale, s.stale())
	defer s.acceptIf(func() bool { return s.chainUnchanged(ctx, c) })
	if c.Spec.Pool != "" {
		return s.print(func(w io.Writer) { s.writePooledChain(ctx, w, c) })
	}
	return s.print(func(w io.Writer) {
		fmt.Fprintf(w, "chain\t%s, %s: %s of %s live\n", c.ID, healthWords(c), liveWords(c), copies(c.Spec.Desired))
		fmt.Fprintf(w, "wanted\t%s\n", strings.Join(specWords(&c.Spec), ", "))
		if c.Load != nil {
			fmt.Fprintf(w, "load\t%g, as measured\n", *c.Load)
		}
		if c.Content != nil {
			fmt.Fprintf(w, "content\t%s, sha256 %s\n", formatBytes(c.Content.Size), c.Content.SHA256)
		} else if c.Replication == nil {
			fmt.Fprintln(w, "content\tnone")
		}
		s.writeOtherVersions(ctx, w, c)
		s.writeChainOwner(ctx, w, c)
		writeReplication(w, c)
		fmt.Fprintf(w, "last move\t%s\n", s.lastMove(ctx, c))
		writeCooldown(w, c)
		var now api.ClusterTime
		if len(c.Moves) > 0 || c.Quarantine != nil || c.PinnedUntil != 0 {
			now = s.now(ctx)
		}
		if c.PinnedUntil != 0 {
			fmt.Fprintf(w, "pinned\tbalance does not move it; ends %s, or with: holdfast chain unpin %s\n", formatUntil(c.PinnedUntil, now), c.ID)
		}
		if q := c.Quarantine; q != nil {
			fmt.Fprintf(w, "quarantine\tends %s; %s in a row failed: %s\n", formatUntil(q.Until, now),
				plural.Of(q.Failures, "attempt"), dash(q.Error))
		}
		s.writeUnreachable(ctx, w, c)
		s.writeMissing(ctx, w, c)
		writeExposure(w, c.Exposure)
		writeTroubles(w, c)
		if s.wide {
			fmt.Fprintf(w, "generation\t%d, revision %d\n", c.Generation, c.Revision)
		}
		if r := c.Replication; r != nil && len(r.Copies) > 0 {
			writeStandings(w, c)
		} else {
			writeHolders(w, c.Holders, c.Stale, s.wide)
		}
		if len(c.Moves) > 0 {
			fmt.Fprintln(w)
			writeMoves(w, c.Moves, now, s.wide)
		}
	})
}

// lastMove says when a copy of a chain last moved, and why.
func (s *session) lastMove(ctx context.Context, c *api.Chain) string {
	if c.LastRebalance == 0 {
		return "never"
	}
	text := "not in the recent history"
	if l, err := s.Decisions(ctx, client.DecisionFilter{Chain: c.ID, Limit: api.LimitDefault}, s.asBefore()...); err == nil {
		for _, d := range l.Decisions {
			if d.ClusterTime == c.LastRebalance && d.From != "" && d.To != "" {
				text = fmt.Sprintf("%s, from %s to %s (%s)", formatAgo(d.WallTime), d.From, d.To, d.Cause)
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
		left = formatSpan(time.Duration(c.CooldownRemaining)) + " left"
	}
	stamp := time.Duration(c.LastRebalance).Seconds()
	fmt.Fprintf(w, "cooldown\t%s (last_rebalance %.3f)\n", left, stamp)
}

// writeUnreachable says what is wrong with the nodes of a chain, and when unreachable copies are replaced.
func (s *session) writeUnreachable(ctx context.Context, w io.Writer, c *api.Chain) {
	var nodes []string
	for i := range c.Holders {
		id := c.Holders[i].Node
		n, err := s.Node(ctx, id, s.asBefore()...)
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
	if live(c) == 0 && c.Spec.Acks == nil { // a new copy of a database begins empty, and needs no source
		fmt.Fprintf(w, "unreachable\t%s; the copy cannot be replaced, because no live copy is left to copy from\n",
			list(nodes))
		return
	}
	delay := c.Spec.RepairDelay
	if delay == nil {
		cfg, err := s.Config(ctx, s.asBefore()...)
		if err != nil {
			return
		}
		delay = &cfg.RepairDelay
	}
	fmt.Fprintf(w, "unreachable\t%s; the copy is replaced after %s without contact, if another node can hold it\n", list(nodes), formatSpan(time.Duration(*delay)))
}

// writeMissing says why no copy is being made of a chain that needs one. An unplaceable
// chain has the reasons itself, and a copy that is unreachable may return.
func (s *session) writeMissing(ctx context.Context, w io.Writer, c *api.Chain) {
	busy := len(c.Moves) > 0 || slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return !h.Live })
	if busy || s.answer.leaderless.Load() || c.Health != "under" && c.Health != "unavailable" {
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
		fmt.Fprintf(w, "other data\tunused and kept, on %s. Only if nobody needs it, delete it:\n", list(c.Unadopted))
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
		row := fmt.Sprintf("%s\t%s\t%s", h.Node, lastKnown(stale, copyState(h)), dash(h.Address))
		if wide {
			row += fmt.Sprintf("\t%d\t%s\t%s", h.Epoch, dash(h.Source), dash(h.Error))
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
