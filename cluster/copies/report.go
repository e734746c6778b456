package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Limits of the part of a report that goes into one log entry.
const (
	reportItemsMax     = 1000
	reportBytesMax     = fsm.BatchBytesMax / 2
	reportItemOverhead = 100 // maximum size of an item in addition to its texts
)

// sendInParts sends a report in parts that fit into one entry each, until one fails. The
// items of an inventory must be sorted by chain.
func sendInParts(report placement.Report, send func(placement.Report) (fsm.Result, error)) (fsm.Result, error) {
	var all fsm.Result
	for {
		part, at := report, itemsInNextPart(report.Items)
		part.Items, report.Items = report.Items[:at], report.Items[at:]
		if report.Inventory && len(report.Items) > 0 {
			part.Until = part.Items[at-1].Chain
			report.After = part.Until
		}
		result, err := send(part)
		result.Copies = append(all.Copies, result.Copies...)
		all = result
		if err != nil || len(report.Items) == 0 {
			return all, err
		}
	}
}

// itemsInNextPart returns how many of the items fit into one part. Adjacent items of one chain stay together,
// so that each part is complete for its chains.
func itemsInNextPart(items []placement.ReportItem) int {
	at, bytes := 0, 0
	for at < len(items) {
		item := &items[at]
		bytes += reportItemOverhead + len(item.Chain) + len(item.SHA256) + len(item.Error)
		full := at >= reportItemsMax || bytes > reportBytesMax
		if full && at > 0 && items[at-1].Chain != item.Chain {
			break
		}
		at++
	}
	return at
}

// leaderCallTimeout limits one call to the leader.
const leaderCallTimeout = 10 * time.Second

// sendReportPart sends one part of a report to the leader.
func (d *Service) sendReportPart(ctx context.Context, part placement.Report) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderCallTimeout)
	defer cancel()
	if d.consensus.View().FeatureLevel < fsm.NoSpaceLevel { // older builds reject newer fields
		part.Items = slices.Clone(part.Items)
		for i := range part.Items {
			part.Items[i].NoSpace = false
		}
	}
	result, err := rpc.AskLeader(ctx, d.port, d.consensus, rpc.MethodReport, part, d.commitReport)
	if err == nil {
		err = refusalError(result)
	}
	return result, err
}

// Relay commits a report from an external runner about this node's copies. Each part of a long report may wait up
// to timeout for a leader and the commit. A part with an unknown outcome is sent again. That is safe, because each
// item names the epoch of its copy, and so cannot affect a newer copy.
func (d *Service) Relay(ctx context.Context, report placement.Report, timeout time.Duration) (fsm.Result, error) {
	report.Node = d.node
	view := d.consensus.View()
	report, needless := d.sizes.filterReport(view, report)
	if needless {
		return fsm.Result{Revision: view.Revision}, nil
	}
	if report.Inventory {
		report.Items = slices.SortedStableFunc(slices.Values(report.Items), func(x, y placement.ReportItem) int { return cmp.Compare(x.Chain, y.Chain) })
	}
	return sendInParts(report, func(part placement.Report) (fsm.Result, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for failures := 1; ; failures++ {
			result, err := d.sendReportPart(ctx, part)
			if err == nil || isRefusal(err) {
				return result, err
			}
			if !wait.Sleep(ctx, min(wait.Backoff(failures), reportRetryMax)) {
				return result, unknownOutcome(err)
			}
		}
	})
}

// reportRetryMax is the longest wait between two attempts to send a report.
const reportRetryMax = 500 * time.Millisecond

// isRefusal reports whether the leader has refused the report, so that a retry is
// pointless.
func isRefusal(err error) bool {
	_, refused := errors.AsType[*rpc.RefusedError](err)
	return refused
}

// unknownOutcome returns the error for a report that no leader answered in time.
func unknownOutcome(err error) error {
	if _, ok := errors.AsType[*rpc.NotLeaderError](err); ok || errors.Is(err, consensus.ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf("%w: %w", consensus.ErrOutcomeUnknown, err)
}

// commitReport commits a node's report. Only the leader can do this. The caller must ensure that the report
// comes from that node.
func (d *Service) commitReport(ctx context.Context, report placement.Report) (fsm.Result, error) {
	return d.propose(ctx, report.Node, "report", (*fsm.Report)(&report))
}

// AnswerReport handles another node's report. Only the leader can do this.
func (d *Service) AnswerReport(ctx context.Context, peer transport.Identity, report placement.Report) (fsm.Result, error) {
	if err := d.member.Authorize(peer, report.Node); err != nil {
		return fsm.Result{}, err
	}
	return d.commitReport(ctx, report)
}
