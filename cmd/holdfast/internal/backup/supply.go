package backup

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

const (
	// suppliesMax is how many requests run at once. A node gets no more new copies at a time than these have.
	suppliesMax = 2
	// fruitlessMax is after how many requests in a row that have stored nothing the rest is not tried.
	fruitlessMax = 4
	supplyWait   = 30 * time.Second
)

// supply sends the smallest contents, many in each request, and returns those that are left to upload one by one.
// That finds out why they have failed, and also works with a leader that is older or stores no contents.
func (r *restorer) supply(ctx context.Context, todo []*entry) (left []*entry, err error) {
	var mu sync.Mutex
	stored, fruitless := map[string]bool{}, 0
	var smallest, others []*entry
	for _, e := range todo {
		if e.Size <= api.SupplyBytesMax {
			smallest = append(smallest, e)
		} else {
			others = append(others, e)
		}
	}
	parts := slices.Collect(slices.Chunk(smallest, api.SupplyContentsMax))
	trying, stop := context.WithCancel(ctx)
	defer stop()
	_ = each(trying, suppliesMax, parts, func(ctx context.Context, part []*entry) error {
		done, why := r.supplyPart(ctx, part)
		r.count.add(len(done), sizeOf(done))
		mu.Lock()
		defer mu.Unlock()
		r.out.OneByOne = cmp.Or(r.out.OneByOne, why)
		fruitless++
		for _, e := range done {
			stored[e.ID] = true
			fruitless = 0
		}
		if fruitless == fruitlessMax {
			stop()
		}
		return nil
	})
	// Those that were tried go first, because nodes wait for them and may take no others meanwhile.
	return append(slices.DeleteFunc(smallest, func(e *entry) bool { return stored[e.ID] }), others...), ctx.Err()
}

// supplyPart makes one request. It returns the contents that are stored, and why others that are needed are not.
func (r *restorer) supplyPart(ctx context.Context, part []*entry) (done []*entry, why string) {
	var all []client.Supply
	for _, e := range part {
		if content, err := os.ReadFile(r.dir.content(e.SHA256)); err == nil {
			all = append(all, client.Supply{Chain: e.ID, Bytes: content})
		}
	}
	results, err := r.cluster.SupplyContents(ctx, all, client.Within(supplyWait))
	if err != nil {
		return nil, err.Error()
	}
	for _, result := range results {
		switch api.Code(result.Code) {
		case "":
			done = append(done, r.manifest.chain(result.ID))
		case api.StaleContent, api.UnknownChain: // a client was faster
		default:
			why = cmp.Or(why, string(result.Detail))
		}
	}
	return done, why
}
