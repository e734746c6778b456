package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of `chain create --file`. A request of this size is usually one log entry. With two
// at a time, one is sent while the other is committed; more only need memory.
const (
	BulkChains   = 1000
	bulkBytesMax = 512 << 10
	BulkParallel = 2
	bulkTimeout  = 30 * time.Second // of a request, which waits for earlier ones
	bulkNamed    = 3                // ids shown for each reason of a refusal
)

const bulkHelp = `Creates one chain or, with --file, many. The file has an id on each line, JSON as in the API
({"id":"web","spec":{"desired":2}}), the output of "chain list -o json", a YAML list, or a table
such as CSV or psql's, whose header names the column with the ids and flags of this command:
id,desired,size. Flags apply to chains that do not have the setting.

The whole file is checked first: if a line is invalid, no chain is created. Existing chains do not
change, so you can repeat the command. The summary counts those that differ from their rows.`

// bulk is one run of `chain create --file`.
type bulk struct {
	s    *kit.Session
	why  string
	bar  *kit.Progress
	done BulkSummary
	sent error // that stopped sending

	list     *chainlist.List
	rows     []bulkRow // that count as existing
	reserved string    // one of the ids that a pool reserves

	pools map[placement.PoolID]placement.PoolSettings // see [bulk.poolDefaults]
}

// BulkSummary is the result, as -o json prints it.
type BulkSummary struct {
	Created  int          `json:"created"`
	Existing int          `json:"existing"`
	Refused  []*BulkFault `json:"refused"`
	Seconds  float64      `json:"seconds"`
	Warnings []string     `json:"warnings,omitempty"` // the first different ones

	DryRun      bool             `json:"dry_run,omitempty"`     // Created counts the new chains
	Reserved    int              `json:"reserved,omitempty"`    // ids that only a pool creates
	Differing   int              `json:"differing"`             // of Existing
	Differences []bulkDifference `json:"differences,omitempty"` // the first of them by id
	Advice      string           `json:"advice,omitempty"`      // how to change them
}

// BulkFault describes the chains that were refused for one reason.
type BulkFault struct {
	Code   string   `json:"code"`
	Count  int      `json:"count"`
	IDs    []string `json:"ids"` // the first of them
	Detail string   `json:"detail"`
}

// bulkAnswer is the result of one request.
type bulkAnswer struct {
	items   []api.BatchItem
	results []api.BatchResult
	err     error
}

// createMany creates the chains that a file names.
func createMany(
	s *kit.Session, cmd *cobra.Command, file, why string, ignore []string, dryRun bool, flags *specValues,
) error {
	opts := chainlist.Options{Ignore: ignore}
	if err := flags.change(cmd, &opts.Defaults); err != nil {
		return err
	}
	chains, err := readList(cmd.Context(), s, file, opts)
	if err != nil {
		return err
	}
	b := &bulk{s: s, why: why, bar: s.Program.Progress(), list: chains}
	b.done.DryRun = dryRun
	if s.JSON {
		b.bar = nil
	}
	began := time.Now()
	b.run(cmd.Context(), chains)
	b.bar.Clear()
	b.done.Seconds = time.Since(began).Seconds()
	if b.sent == nil {
		err = b.compare(cmd.Context())
	}
	if err != nil {
		if dryRun {
			return err
		}
		b.done.Warnings = append(b.done.Warnings, err.Error())
	}
	if err := b.print(); err != nil {
		return err
	}
	return b.outcome()
}

// run sends all chains, and returns when all requests are answered. The client
// gives each an idempotency key, so a retry after a failover does not apply it twice.
func (b *bulk) run(ctx context.Context, chains *chainlist.List) {
	answers, open := make(chan bulkAnswer), 0
	older := newTranslator(ctx, b.s)
	for items := range chains.Batches(BulkChains, bulkBytesMax) {
		if b.done.DryRun {
			b.done.Existing += len(items) // until compare misses them
			for i := range items {
				b.remember(&items[i])
			}
			continue
		}
		for i := range items {
			_ = older.translate(&items[i].Spec, nil) // the check of the list has tried it
		}
		if open == BulkParallel {
			b.take(<-answers)
			open--
		}
		if b.sent != nil {
			break
		}
		open++
		go func() {
			results, err := b.s.PutChains(ctx, items, client.CreateOnly(), client.Because(b.why), client.Within(bulkTimeout))
			answers <- bulkAnswer{items, results, err}
		}()
	}
	for ; open > 0; open-- {
		b.take(<-answers)
	}
}

func (b *bulk) take(a bulkAnswer) {
	if b.sent == nil {
		b.sent = a.err
	}
	for i := range a.results {
		switch r := &a.results[i]; api.Code(r.Code) {
		case "":
			b.done.Created++
			b.done.Warnings = addWarnings(b.done.Warnings, r)
		case api.Exists:
			b.done.Existing++
			if i < len(a.items) && (len(b.list.Columns) > 0 || !reflect.ValueOf(&a.items[i].Spec).Elem().IsZero()) {
				b.remember(&a.items[i])
			}
		default:
			b.refused(r)
		}
	}
	b.bar.Add(len(a.results))
}

func (b *bulk) refused(r *api.BatchResult) {
	i := slices.IndexFunc(b.done.Refused, func(f *BulkFault) bool { return f.Code == string(r.Code) })
	if i < 0 {
		i = len(b.done.Refused)
		b.done.Refused = append(b.done.Refused, &BulkFault{Code: string(r.Code), Detail: string(r.Detail)})
	}
	f := b.done.Refused[i]
	if f.Count++; len(f.IDs) < bulkNamed {
		f.IDs = append(f.IDs, r.ID)
	}
}

func (b *bulk) print() error {
	d := &b.done
	slices.SortFunc(d.Refused, func(x, y *BulkFault) int { return cmp.Compare(y.Count, x.Count) })
	if b.s.JSON {
		d.Refused = append([]*BulkFault{}, d.Refused...)
		return json.NewEncoder(b.s.Program.Stdout).Encode(d)
	}
	defer warn(b.s, d.Warnings)
	return b.s.Print(func(w io.Writer) {
		if d.DryRun {
			fmt.Fprintf(w, "new\t%d\tnot created: this is a dry run\n", d.Created)
		} else {
			rate := float64(d.Created) / max(d.Seconds, 0.001)
			fmt.Fprintf(w, "created\t%d\tin %.1fs, %.0f a second\n", d.Created, d.Seconds, rate)
		}
		if d.Existing > 0 {
			fmt.Fprintf(w, "existing\t%d\tleft as they are\n", d.Existing)
		}
		b.writeDifferences(w)
		for _, f := range d.Refused {
			more := ""
			if f.Count > len(f.IDs) {
				more = ", …"
			}
			detail := inParentheses(f.Detail)
			if api.Code(f.Code) == api.CopiesDiffer { // the detail is about one chain only
				detail = "\n\t\tNodes have different data for them. To see where: holdfast chain adopt --dry-run" +
					"\n\t\t" + `In the file, say which node is right: {"id":"CHAIN","from":"NODE"}`
			}
			fmt.Fprintf(w, "refused\t%d\t%s: %s%s\n", f.Count, f.Code, strings.Join(f.IDs, ", ")+more, detail)
		}
	})
}

// outcome returns the error of the command, or nil if all chains exist, or after a dry run.
func (b *bulk) outcome() error {
	n := 0
	for _, f := range b.done.Refused {
		n += f.Count
	}
	switch {
	case b.sent != nil:
		return fmt.Errorf("%w; some chains were not created: run the command again, existing chains do not change", b.sent)
	case n > 0 && !b.done.DryRun:
		all := n + b.done.Created + b.done.Existing + b.done.Reserved
		return api.NewProblem(api.Code(b.done.Refused[0].Code), "%d of %d chains were refused", n, all)
	}
	return nil
}
