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

// In a pool that continues on silence, a refused token ends a worker only if it runs no chain.
func TestContinuingWorkerOutlastsRefusal(t *testing.T) {
	for _, owned := range [][]api.Assigned{{}, {{Chain: "c", Token: 7}}} {
		inBubble(t, Config{}, func(r *rig) {
			r.join().reply(http.StatusOK, api.SyncAnswer{
				Session: 1, Revision: r.revision + 1, ValidMS: valid.Milliseconds(),
				OnSilence: api.OnSilenceContinue, Owned: owned,
			})
			err := r.answerAll(func(q *request) { q.fail(api.Unauthorized) })
			if errors.Is(err, trust.ErrDenied) != (len(owned) == 0) || r.Status().Ready {
				t.Errorf("with %d chains, Run returns %v, and the status is %+v", len(owned), err, r.Status())
			}
		})
	}
}

// No status of a gateway ends a worker or its session, nor does a document that only resembles a problem.
func TestGatewayRefusesNothing(t *testing.T) {
	for _, status := range []int{400, 401, 403, 410, 413} {
		inBubble(t, Config{}, func(r *rig) {
			deny := func(q *request) { q.reply(status, map[string]string{"code": "unauthorized"}) }
			deny(r.next(0))
			r.requests <- r.next(jitterMax)
			deny(r.join())
			if err := r.answerAll(deny); err != nil || r.Node() == "" {
				t.Errorf("after %d, Run returns %v, and the session is %q", status, err, r.Node())
			}
		})
	}
}

// answerAll answers each request for longer than a worker's patience. It returns the error of Run, if that ends.
func (r *rig) answerAll(answer func(*request)) error {
	for began := time.Now(); time.Since(began) < 3*trust.Patience; {
		select {
		case q := <-r.requests:
			answer(q)
		case err := <-r.ended:
			return err
		}
	}
	return nil
}
