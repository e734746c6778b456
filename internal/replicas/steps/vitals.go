package steps

import (
	"cmp"
	"fmt"
	"math/bits"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of a copy's health (docs/reference/protocols.md#health).
const (
	fullBytes        = 32 << 20 // two segments of PostgreSQL's log
	lowBytes         = 64 << 20
	lowParts         = 10 // of the copy's size
	notApplyingAfter = 10 * time.Second
	sizeBits         = 8 // that are kept of a size, so that an idle copy's standing rarely changes
)

// vitals follows what the adapter says about a copy besides its position.
type vitals struct {
	placement.Vitals
	busySince time.Duration // when the first step of this busy time began
	appliedAt time.Duration // when Applied last changed, or was at the position
	room      uint64        // the most that the copy could have taken on its volume
}

// observe takes the result of the step c.last.
func (c *Copy) observe(now time.Duration, state holder.CopyState) {
	v := &c.vitals
	failed := c.err != nil
	if !failed && (state.Role == holder.RoleDropped || state.Role == holder.RoleStopped) {
		*v = vitals{}
		return
	}
	if state.Progress != 0 && state.Progress != v.Progress {
		v.Progress = state.Progress
		c.failing = now // a copy that advances is not given up
		c.fill.advanced = true
	}
	if !failed || state.FreeBytes != nil {
		v.noteSpace(state.FreeBytes, state.SizeBytes)
	}
	c.extendMove(now)
	if !failed || state.Warning != "" {
		v.Warning = placement.CleanWhy(state.Warning)
	}
	v.noteBusy(now, c.last.began, !failed && state.Busy)
	if !failed && !state.Busy {
		v.noteApplied(now, state)
	}
}

// noteSpace judges the volume. A verdict ends only well beyond the limit at which it began, so that it does not flap.
func (v *vitals) noteSpace(free, size *uint64) {
	v.FreeBytes = coarse(free)
	v.SizeBytes = coarse(size)
	if v.FreeBytes == nil {
		v.Space = placement.SpaceEnough
		return
	}
	v.room = max(v.room, *v.FreeBytes+v.size())
	full := uint64(fullBytes)
	low := max(lowBytes, v.size()/lowParts)
	if v.Space == placement.SpaceFull {
		full *= 2
	}
	if v.Space != placement.SpaceEnough {
		low += low / 4
	}
	switch {
	case *free < full:
		v.Space = placement.SpaceFull
	case *free < low:
		v.Space = placement.SpaceLow
	default:
		v.Space = placement.SpaceEnough
	}
}

// size returns the bytes that the copy takes, or 0 if they are unknown.
func (v *vitals) size() uint64 { return *cmp.Or(v.SizeBytes, new(uint64)) }

// coarse returns a number of bytes within the limit, and rounded down by less than 1 %. bytes may be nil.
func coarse(bytes *uint64) *uint64 {
	if bytes == nil {
		return nil
	}
	n := min(*bytes, placement.SizeBytesMax)
	dropped := max(bits.Len64(n)-sizeBits, 0)
	return new(n >> dropped << dropped)
}

func (v *vitals) noteBusy(now, began time.Duration, busy bool) {
	if !busy {
		v.Busy = 0
		return
	}
	if v.Busy == 0 {
		v.busySince = began
	}
	v.Busy = max((now - v.busySince).Truncate(time.Second), time.Second)
}

func (v *vitals) noteApplied(now time.Duration, state holder.CopyState) {
	if state.Applied == nil && state.Role == holder.RoleSealed && state.Position != nil {
		return // the failover needs the last verdict
	}
	if state.Applied == nil || state.Position == nil || state.Role == holder.RolePrimary {
		v.Applied = nil
		v.NotApplying = false
		return
	}
	applied := *state.Applied
	if v.Applied == nil || *v.Applied != applied || applied >= state.Position.Offset {
		v.appliedAt = now
	}
	v.Applied = &applied
	v.NotApplying = now-v.appliedAt >= notApplyingAfter
}

// checkBusy refuses a state that was not read after its step, unless the copy only had to go on serving or
// following. It must never pass for a seal, or for the lock-out of clients (docs/internals/rules.md#r8).
func checkBusy(s holder.Step, state holder.CopyState) error {
	if !state.Busy || (state.Role == s.Role && (s.Serve || s.Role == holder.RoleReplica)) {
		return nil
	}
	return fmt.Errorf("the server is too busy for a step with role %s that lets no clients in", s.Role)
}
