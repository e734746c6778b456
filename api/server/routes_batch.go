package server

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of one log entry of a batch (docs/internals/rules.md#s20), less some space for its other data.
const (
	entryItemsMax = 4096
	entryBytesMax = fsm.BatchBytesMax - 4<<10
)

// itemDetailMax limits the text of an item's refusal, which may quote the request, so that the answer to a
// batch stays below answerBytesMax.
const itemDetailMax = 400

// clipped returns at most so many bytes of a text.
func clipped(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + " …"
}

// batchEntry is the part of a batch that is committed as one log entry.
type batchEntry struct {
	items []fsm.PutChain
	at    []int // index of each item in the batch
	bytes int
}

// splitBatch splits the items, in order, into entries. A retry gets the same entries, unless a change
// of the nodes makes a condition valid or invalid. Invalid items get their result here and are left out. With
// createOnly, existing chains are refused.
func splitBatch(r *expressionReader, items []api.BatchItem, createOnly bool, results []api.BatchResult) []batchEntry {
	var entries []batchEntry
	for i := range items {
		results[i].ID = clipped(items[i].ID, 2*placement.ChainIDMax)
		op, size, err := readItem(r, &items[i], &results[i])
		if err != nil {
			results[i].Code, results[i].Detail = api.NullString(api.Invalid), api.NullString(clipped(detailOf(err), itemDetailMax))
			continue
		}
		op.CreateOnly = createOnly
		n := len(entries)
		if n == 0 || len(entries[n-1].items) == entryItemsMax || entries[n-1].bytes+size > entryBytesMax {
			entries = append(entries, batchEntry{})
			n++
		}
		e := &entries[n-1]
		e.items, e.at, e.bytes = append(e.items, *op), append(e.at, i), e.bytes+size
	}
	return entries
}

func readItem(r *expressionReader, item *api.BatchItem, result *api.BatchResult) (*fsm.PutChain, int, error) {
	id, err := placement.ParseChainID(item.ID)
	if err != nil {
		return nil, 0, err //nolint:wrapcheck // complete
	}
	spec, err := r.readSpec("spec.", id, &item.Spec)
	if err != nil {
		return nil, 0, err
	}
	result.Warning = strings.Join(r.warnings(id, &spec), "\n")
	op := newPutChain(id, spec, &item.Spec)
	if item.From != "" {
		if op.From, err = nodeID("from", string(item.From)); err != nil {
			return nil, 0, err
		}
	}
	size, err := fsm.EncodedSize(fsm.Op{Body: op})
	if err == nil && size > entryBytesMax {
		err = errorf("the chain needs %d bytes in the log, at most %d are allowed", size, entryBytesMax)
	}
	return op, size, err
}

// putEntries commits the entries of a batch, each with its own idempotency key, and sets the
// results of the items.
func (s *Server) putEntries(ctx context.Context, reason string, req fsm.Request, entries []batchEntry, results []api.BatchResult) error {
	for i, entry := range entries {
		part := fsm.Request{Key: entryKey(req.Key, i), Hash: req.Hash}
		level := s.cfg.State.View().FeatureLevel
		for j := range entry.items {
			keepAtLevel(&entry.items[j], level)
		}
		r, err := s.submit(ctx, reason, part, &fsm.PutChains{Items: entry.items})
		if err == nil {
			err = refused(r)
		}
		if err == nil && len(r.Items) != len(entry.items) { // the first answer to a retry; see splitBatch
			err = api.NewProblem(api.IdempotencyMismatch, "the nodes have changed since the first attempt: send the batch with a new key")
		}
		if err != nil {
			return partly(err, i, len(entries))
		}
		v := s.cfg.State.View()
		full := sync.OnceValue(func() string { return v.Size().Refusal() })
		for j, code := range r.Items {
			result := &results[entry.at[j]]
			result.Code = api.NullString(code)
			if code == placement.QuotaExceeded {
				result.Detail = api.NullString(full())
			}
			if code == placement.CopiesDiffer || code == placement.NotHolder { // the log has only the code
				if _, why := v.CopiesToAdopt(entry.items[j].Chain, entry.items[j].From); why.Code == code {
					result.Detail = api.NullString(why.Detail)
				}
			}
		}
	}
	return nil
}

// partly adds to the error of an interrupted batch what a retry does.
func partly(err error, i, n int) error {
	var p *api.Problem
	if i == 0 || !errors.As(err, &p) {
		return err
	}
	q := *p
	q.Detail += errorf("; %d of %d parts of the batch were applied; a retry with the same Idempotency-Key continues after them", i, n).Error()
	return &q
}

func detailOf(err error) string {
	var p *api.Problem
	if errors.As(err, &p) {
		return p.Detail
	}
	return err.Error()
}

// entryKey returns the idempotency key of one entry of a batch.
func entryKey(key string, entry int) string { return key + "/" + strconv.Itoa(entry) }
