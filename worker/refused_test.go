package worker

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// A worker that all servers refuse after it has joined is not ready, and ends once its patience is over.
func TestEndsWhenRefusedForGood(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join().fail(api.Unauthorized)
		began, why := time.Now(), ""
		for {
			select {
			case q := <-r.requests:
				why = r.Status().Why
				q.fail(api.Unauthorized)
			case err := <-r.ended:
				const want = "the servers refuse this client"
				if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(why, want) {
					t.Errorf("Run returns %v, and the probe said %q", err, why)
				}
				if after := time.Since(began); after < trust.Patience {
					t.Errorf("it has ended after %v", after)
				}
				return
			}
			if time.Since(began) > 2*trust.Patience {
				t.Error("it keeps trying")
				return
			}
		}
	})
}

// One server that refuses a worker while the others have no leader is an outage, which the worker outlasts.
func TestOutlastsOneRefusingServer(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join().fail(api.NoLeader)
		for began := time.Now(); time.Since(began) < 6*trust.Patience; {
			if q := r.next(2 * jitterMax); q.host == "a" {
				q.fail(api.Unauthorized)
			} else {
				q.fail(api.NoLeader)
			}
		}
		if s := r.Status(); !s.Live || strings.Contains(s.Why, "refuse") {
			t.Errorf("its status is %+v", s)
		}
	})
}

// In a pool that continues on silence, a refused token ends a worker although it runs a chain.
func TestRefusedTokenEndsContinuingWorker(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join().reply(http.StatusOK, api.SyncAnswer{
			Session: 1, Revision: r.revision, ValidMS: valid.Milliseconds(), OnSilence: api.OnSilenceContinue,
		})
		for began := time.Now(); time.Since(began) < 2*trust.Patience; {
			select {
			case q := <-r.requests:
				q.fail(api.Unauthorized)
			case err := <-r.ended:
				if !errors.Is(err, trust.ErrDenied) {
					t.Errorf("Run returns %v", err)
				}
				return
			}
		}
		t.Error("it keeps trying")
	})
}
