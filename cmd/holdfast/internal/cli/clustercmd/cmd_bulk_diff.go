package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unique"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	differencesMax = 1000 // in the output of -o json
	updateAdvice   = "To change a chain: holdfast chain update CHAIN, with the flags of these settings"
)

// bulkDifference names the settings in which a row differs from the existing chain.
type bulkDifference struct {
	ID     string   `json:"id"`
	Fields []string `json:"fields"`
}

// bulkRow is a row that is to be compared with the cluster.
type bulkRow struct {
	id   string
	at   int                   // position among the remembered rows
	spec unique.Handle[string] // as JSON; most rows of a long list share theirs
}

// remember keeps a row for [bulk.compare].
func (b *bulk) remember(item *api.BatchItem) {
	text, _ := json.Marshal(&item.Spec) //nolint:errchkjson // its numbers are finite
	b.rows = append(b.rows, bulkRow{item.ID, len(b.rows), unique.Make(string(text))})
}

// compare counts the remembered rows that differ from their chains. It reads only those pages of the
// cluster's chains that may have one of them.
func (b *bulk) compare(ctx context.Context) error {
	b.s.Answer.ForTables = false // labels are compared, not printed
	cluster := sync.OnceValue(func() *condition.Cluster { return condition.OfNodes(nodesForConditions(ctx, b.s)) })
	slices.SortFunc(b.rows, func(x, y bulkRow) int { return strings.Compare(x.id, y.id) })
	var page *api.ChainList
	var next string
	var absent []bulkRow
	for _, row := range b.rows {
		for page == nil || (next != "" && next < row.id) {
			var err error
			page, err = b.s.Chains(ctx, client.Page{After: max(next, row.id[:len(row.id)-1]), Limit: api.LimitMax})
			if err != nil {
				return fmt.Errorf("cannot compare the list with the existing chains: %w", err)
			}
			next = string(page.Next)
		}
		i, found := slices.BinarySearchFunc(page.Chains, row.id, func(c api.Chain, id string) int {
			return strings.Compare(c.ID, id)
		})
		if !found {
			b.missing(row.id)
			absent = append(absent, row)
			continue
		}
		fields, err := b.differingFields(ctx, row, &page.Chains[i].Spec, cluster)
		if err != nil {
			return fmt.Errorf("cannot compare the list with chain %s: %w", row.id, err)
		}
		if len(fields) == 0 {
			continue
		}
		b.done.Differing++
		b.done.Advice = updateAdvice
		if len(b.done.Differences) < differencesMax {
			b.done.Differences = append(b.done.Differences, bulkDifference{row.id, fields})
		}
	}
	if !b.done.DryRun {
		return nil
	}
	return b.checkQuota(ctx, absent, cluster)
}

// checkQuota counts the new chains of a dry run that the quota would refuse, in the order of the list.
func (b *bulk) checkQuota(ctx context.Context, rows []bulkRow, cluster func() *condition.Cluster) error {
	size, err := stateSize(ctx, b.s)
	if err != nil || !size.Enforced {
		return err
	}
	slices.SortFunc(rows, func(x, y bulkRow) int { return x.at - y.at })
	full := "" // the first refusal
	var spec placement.Spec
	for i, row := range rows {
		if i == 0 || row.spec != rows[i-1].spec {
			_, spec, err = row.read(nil, placement.PoolSettings{}, cluster)
			if err != nil {
				return fmt.Errorf("chain %s: %w", row.id, err)
			}
		}
		if !size.Reserve(placement.ChainID(row.id), &spec) {
			if full == "" {
				full = size.Refusal()
			}
			b.done.Created--
			b.refused(&api.BatchResult{
				ID: row.id, Code: api.NullString(api.QuotaExceeded), Detail: api.NullString(full),
			})
		}
	}
	return nil
}

// read returns the spec of a row as it is given, and as a chain with the spec old would get it. old
// may be nil.
func (row bulkRow) read(old *placement.Spec, defaults placement.PoolSettings, cluster func() *condition.Cluster) (
	api.Spec, placement.Spec, error,
) {
	var given api.Spec
	if err := json.Unmarshal([]byte(row.spec.Value()), &given); err != nil {
		return given, placement.Spec{}, err
	}
	wanted, err := specs.Read(&given, func(spec *placement.Spec) error {
		err := readConditions(spec, old, cluster)
		defaults.Fill(spec)
		return err
	})
	return given, wanted, err
}

// poolDefaults returns the settings of a pool, or none for "" and if they cannot be read.
func (b *bulk) poolDefaults(ctx context.Context, pool placement.PoolID) placement.PoolSettings {
	settings, known := b.pools[pool]
	if known || pool == "" {
		return settings
	}
	if p, err := b.s.Pool(ctx, string(pool)); err == nil && p.Settings != nil {
		settings, _ = specs.ReadPool(p.Settings, func(*placement.Spec) error { return nil }) // the cluster has checked them
	}
	if b.pools == nil {
		b.pools = map[placement.PoolID]placement.PoolSettings{}
	}
	b.pools[pool] = settings
	return settings
}

// missing corrects the count for a row that has no chain. The cluster also answers "exists" for an id
// that a pool reserves.
func (b *bulk) missing(id string) {
	b.done.Existing--
	if b.done.DryRun {
		b.done.Created++
		return
	}
	b.done.Reserved++
	b.reserved = id
}

// differingFields compares the settings that a row or a flag gives, and those that have a column.
// Both specs are normalized first, so that another spelling is no difference.
func (b *bulk) differingFields(
	ctx context.Context, row bulkRow, has *api.Spec, cluster func() *condition.Cluster,
) ([]string, error) {
	old, err := specs.Read(has, func(*placement.Spec) error { return nil })
	if err != nil {
		return nil, err
	}
	given, wanted, err := row.read(&old, b.poolDefaults(ctx, old.Pool), cluster)
	if err != nil || wanted.Equal(&old) {
		return nil, err
	}
	var fields []string
	stated := reflect.ValueOf(given)
	for i := range stated.NumField() {
		key, _ := SpecKey(i)
		if stated.Field(i).IsZero() && !b.list.Columns[key] {
			continue
		}
		name := stated.Type().Field(i).Name
		changed := old
		reflect.ValueOf(&changed).Elem().FieldByName(name).Set(reflect.ValueOf(&wanted).Elem().FieldByName(name))
		if !changed.Equal(&old) {
			fields = append(fields, key)
		}
	}
	return fields, nil
}

// writeDifferences adds the result of the comparison to the summary.
func (b *bulk) writeDifferences(w io.Writer) {
	d := &b.done
	if d.Reserved > 0 {
		fmt.Fprintf(w, "reserved\t%d\tnot created: only its pool creates a chain such as %s\n", d.Reserved, b.reserved)
	}
	if d.Differing == 0 {
		return
	}
	fmt.Fprintf(w, "differing\t%d\tof the existing chains differ from their rows, and are left alone\n", d.Differing)
	for _, diff := range d.Differences[:min(bulkNamed, len(d.Differences))] {
		fmt.Fprintf(w, "\t\t%s: %s\n", diff.ID, strings.Join(diff.Fields, ", "))
	}
	if d.Differing > bulkNamed {
		fmt.Fprintf(w, "\t\t… (-o json names up to %d)\n", differencesMax)
	}
	fmt.Fprintf(w, "\t\t%s\n", d.Advice)
}
