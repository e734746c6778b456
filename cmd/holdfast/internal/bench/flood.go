package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// floodRequests is how many requests the client of a flood keeps open, at most.
const floodRequests = 512

// flood has one client send the leader as many writes, lists and watches as it can, one kind after the other.
// It decodes no answers, because the workers share its process.
func (r *poolRun) flood(ctx context.Context) error {
	leader, err := r.servers.whole(ctx)
	if err != nil {
		return err
	}
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: floodRequests}}
	defer web.CloseIdleConnections()
	var serial atomic.Int64
	write := func(i int, _ string) (method, path, body string) {
		spec := fmt.Sprintf(`{"spec":{"desired":1,"labels":{"n":"%d"}}}`, serial.Add(1))
		return http.MethodPut, fmt.Sprint("/v1/chains/flood-", i), spec
	}
	list := func(int, string) (method, path, body string) { return http.MethodGet, "/v1/chains?limit=1000", "" }
	watch := func(i int, revision string) (method, path, body string) {
		if i%16 == 0 || revision == "" {
			return write(i, revision)
		}
		return http.MethodGet, "/v1/chains?wait=10s&since=" + revision, ""
	}
	lost := r.fleet.count().lost
	for _, kind := range []struct {
		name    string
		request floodRequest
	}{{"writes", write}, {"lists", list}, {"watches", watch}} {
		r.cfg.progress("a flood of %s for %v", kind.name, r.cfg.Length/2)
		flooding, cancel := context.WithTimeout(ctx, r.cfg.Length/2)
		var answered atomic.Int64
		var all sync.WaitGroup
		for i := range min(floodRequests, r.cfg.Workers) {
			all.Go(func() { answered.Add(kind.request.repeat(flooding, web, leader.http, i)) })
		}
		all.Wait()
		cancel()
		r.report.add(Figure{
			Key: "flood_" + kind.name + "_per_second", What: "flood: " + kind.name + " answered",
			Value: float64(answered.Load()) / (r.cfg.Length / 2).Seconds(), Unit: PerSecond,
		})
	}
	if err := sleep.For(ctx, r.cfg.Lease); err != nil { // a lease that was not renewed has ended by then
		return err
	}
	lost = r.fleet.count().lost - lost
	r.report.add(Figure{Key: "flood_lost", What: "flood: ownerships lost", Value: float64(lost), Goal: AtMost})
	return r.allOwned(ctx)
}

// floodRequest returns the next request of connection i, whose last answer had that revision.
type floodRequest func(i int, revision string) (method, path, body string)

// repeat sends requests until ctx ends, also after a refusal, and returns how many have succeeded.
func (next floodRequest) repeat(ctx context.Context, web *http.Client, address string, i int) (answered int64) {
	for revision := ""; ctx.Err() == nil; {
		method, path, body := next(i, revision)
		req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
		if err != nil {
			break
		}
		resp, err := web.Do(req)
		if err != nil {
			_ = sleep.For(ctx, 10*time.Millisecond) // the loop notices the end
			continue
		}
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if err == nil && resp.StatusCode < http.StatusMultipleChoices {
			revision = resp.Header.Get(api.HeaderRevision)
			answered++
		}
	}
	return answered
}
