package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

var offer = []string{api.OfferHealth}

// health returns the fields of a request that need an offer, as JSON without quotes.
func (q *request) health() string {
	in := api.SyncRequest{Weight: q.Weight, ChainsMax: q.ChainsMax, Ready: q.Ready, NotReadyWhy: q.NotReadyWhy}
	data, _ := json.Marshal(in)
	_, fields, _ := strings.Cut(strings.ReplaceAll(string(data), `"`, ""), "wait_ms:0")
	return strings.Trim(fields, ",}")
}

func (r *rig) says(q *request, want string) {
	r.t.Helper()
	if got := q.health(); got != want {
		r.t.Errorf("the request says %q, want %q", got, want)
	}
}

// Size and readiness are in no join, and in every renewal from the first on. A change goes out at once.
func TestHealthIsRepeated(t *testing.T) {
	inBubble(t, Config{Weight: 2.5, ChainsMax: 3, NotReady: "cold"}, func(r *rig) {
		const cold, ready = "weight:2.5,chains_max:3,ready:false,not_ready_why:cold", "weight:2.5,chains_max:3,ready:true"
		q := r.next(0)
		r.says(q, "")
		q.reply(http.StatusOK, api.SyncAnswer{Session: 1, Offers: offer})
		q = r.next(0)
		r.says(q, cold)
		r.says(r.list(q), cold) // an offer holds for the session
		r.SetReady()
		q = r.next(0)
		r.says(q, ready)
		waited := q.WaitMS
		q = r.list(q)
		r.says(q, ready)
		if waited != 0 || q.WaitMS == 0 {
			r.t.Errorf("the news waits %d ms, and the next request %d ms", waited, q.WaitMS)
		}
		q.fail(api.Invalid) // as an older cluster at the same address would
		q = r.next(spread)
		r.says(q, "")
		q.fail(api.UnknownSession)
		r.next(quickJitter).reply(http.StatusOK, api.SyncAnswer{Session: 2})
		r.says(r.next(0), "")
	})
}

// A worker with the defaults sends nothing new.
func TestDefaultsAreNotSent(t *testing.T) {
	inBubble(t, Config{Weight: 1}, func(r *rig) {
		r.terms.Offers = offer
		r.SetReady()
		r.says(r.join(), "")
		r.SetNotReady("")
		r.says(r.next(0), "ready:false,not_ready_why:"+noReason)
	})
}

// Old servers get no new field, until they are upgraded. One warning names what they ignore.
func TestOldServers(t *testing.T) {
	fails := func(context.Context, Ownership) error { return errors.New("broken") }
	inBubble(t, Config{Weight: 2, NotReady: "cold", Own: fails}, func(r *rig) {
		q := r.releasing(r.join())
		r.says(q, "")
		if q.Released[0] != (api.Released{Chain: "c", Token: 1}) {
			r.t.Errorf("it releases %+v", q.Released)
		}
		r.terms.Offers = offer
		r.says(r.list(q), "weight:2,ready:false,not_ready_why:cold")
		synctest.Wait()
		if log := r.log.String(); strings.Count(log, "no effect") != 1 || !strings.Contains(log, `"weight, readiness"`) {
			r.t.Errorf("the log is:\n%s", log)
		}
	})
}

// Each failure is released with its error, in requests that the servers accept.
func TestManyFailures(t *testing.T) {
	const chains = 300
	fails := func(context.Context, Ownership) error { return errors.New(strings.Repeat("<", 1000)) }
	inBubble(t, Config{Own: fails}, func(r *rig) {
		r.terms.Offers = offer
		r.next(0).reply(http.StatusOK, api.SyncAnswer{Session: 1, Offers: offer})
		var owned []api.Assigned
		for i := range chains {
			owned = append(owned, chain(fmt.Sprintf("%0128d", i), uint64(i+1), false))
		}
		q := r.list(r.next(0), owned...)
		for released := 0; released < chains; q = r.list(q, owned...) {
			q = r.releasing(q)
			body, _ := json.Marshal(q.SyncRequest)
			last := q.Released[len(q.Released)-1]
			if len(body) > api.BodyBytesMax/2 || last.Reason != api.ReleasedFailed || !strings.HasPrefix(last.Error, "<<") {
				r.t.Fatalf("a request of %d bytes ends with %+v", len(body), last)
			}
			released += len(q.Released)
		}
	})
}

// At a stop, Own has 5 s unless the pool sets a time. With LongStop it has that of the cluster, or 30 s.
func TestStopTimeout(t *testing.T) {
	for _, tt := range []struct {
		terms api.SyncAnswer
		long  bool
		want  time.Duration
	}{
		{api.SyncAnswer{HandoverMS: 60_000}, false, 5 * time.Second},
		{api.SyncAnswer{HandoverMS: 60_000, PoolHandover: true}, false, time.Minute},
		{api.SyncAnswer{HandoverMS: 2000, PoolHandover: true}, false, 2 * time.Second},
		{api.SyncAnswer{HandoverMS: 60_000}, true, time.Minute},
		{api.SyncAnswer{}, true, 30 * time.Second},
	} {
		deaf := func(ctx context.Context, _ Ownership) error { <-ctx.Done(); return nil }
		inBubble(t, Config{Own: deaf, LongStop: tt.long}, func(r *rig) {
			r.terms = tt.terms
			r.join()
			r.stop()
			q := r.hold(r.next(0), tt.want-time.Second, chain("c", 1, true))
			before := r.owns()
			time.Sleep(time.Until(q.at.Add(time.Second)))
			if !before || r.owns() {
				t.Errorf("%+v: it owns the chain a second before: %t, and then: %t", tt, before, r.owns())
			}
		})
	}
}

// releasing returns the open request that has releases. It has replaced the one that waits for a change, if there
// was one, and the two may arrive in any order.
func (r *rig) releasing(q *request) *request {
	r.t.Helper()
	synctest.Wait()
	for len(r.requests) > 0 {
		if other := r.next(0); len(other.Released) > 0 {
			q = other
		}
	}
	if len(q.Released) == 0 {
		r.t.Fatal("no request has a release")
	}
	return q
}

// hold answers each second with the same list for some time, and returns the request that is open then.
func (r *rig) hold(q *request, d time.Duration, owned ...api.Assigned) *request {
	r.t.Helper()
	for end := time.Now().Add(d); ; time.Sleep(time.Second) {
		for len(r.requests) > 0 {
			q = r.next(0)
		}
		r.revision++
		answer := r.terms
		answer.Session = 1
		answer.Revision = r.revision
		answer.ValidMS = valid.Milliseconds()
		answer.Owned = append([]api.Assigned{}, owned...)
		q.reply(http.StatusOK, answer)
		q = r.next(yieldWait)
		if !time.Now().Before(end) {
			return q
		}
	}
}
