package worker

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/placement"
)

// serves checks that the status and the body of an answer of the handler contain a text.
func (r *rig) serves(path, want string) {
	r.t.Helper()
	synctest.Wait()
	out := httptest.NewRecorder()
	r.Handler().ServeHTTP(out, httptest.NewRequest(http.MethodGet, path, nil))
	if got := fmt.Sprint(out.Code, " ", out.Body); !strings.Contains(got, want) {
		r.t.Errorf("%s answers %q, want %q", path, got, want)
	}
}

// A worker is ready once a chain has run for a while. An outage of the servers fails neither probe.
func TestProbes(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.serves("/livez", "200 live")
		r.serves("/readyz", "503 not ready: it has not joined pool p")
		q := r.hold(r.join(), steadyAfter-time.Second, chain("c", 1, false))
		r.serves("/readyz", "503 not ready: no chain has run for 10s")
		r.hold(q, time.Second, chain("c", 1, false))
		r.serves("/readyz", "200 ready: 1 owned, 1 running, 0 failing\n")
		r.serves("/metrics", "gauge\nholdfast_worker_chains_owned{pool=\"p\"} 1\n")
		r.SetNotReady("the cache is cold")
		r.serves("/readyz", "503 not ready: the cache is cold")
		r.SetReady()
		time.Sleep(2 * recentFor)
		r.serves("/livez", "200 live")
		r.serves("/readyz", "200 ready: 0 owned, 0 running, 0 failing; it has no lease")
		r.stop()
		r.serves("/readyz", "503 not ready: it is stopping")
		<-r.ended
		r.serves("/livez", "503 not live")
	})
}

// A worker without chains is ready after it could have got one for some time, which an outage interrupts.
func TestSpareWorker(t *testing.T) {
	inBubble(t, Config{NotReady: "cold"}, func(r *rig) {
		r.next(0).reply(http.StatusOK, map[string]int{"session": 1})
		q := r.hold(r.next(0), 2*spareAfter)
		r.SetReady()
		synctest.Wait()
		q = r.hold(q, spareAfter/2)
		time.Sleep(spareAfter)
		q = r.hold(q, spareAfter-2*time.Second)
		r.serves("/readyz", "503 not ready: it has no chain to prove itself with")
		r.hold(q, 6*time.Second)
		r.serves("/readyz", "200 ready")
	})
}

// Each story is a list of steps: +c starts the work for the chain c, -c stops it, !c lets it fail and =c lets
// it be idle. ?c lets it fail before it was up, as with a bad key, and @x is the fault that the leader names.
// A duration passes, and "yes" and "no" say whether the service is ready.
func TestReadiness(t *testing.T) {
	for name, story := range map[string]string{
		"fails at once":          "+a +b no !a !b no +a +b 9s no !a !b no 1h no",
		"fails every 12 s":       "+a 12s !a no +a 11s no 1s !a no 1h no",
		"fails every 2 min":      "+a 2m !a +a 2m !a +a 119s no 1s !a no",
		"recovers":               "+a !a +a !a +a 9s no 1s yes",
		"fails once":             "+a 72h yes !a no +a 1m yes",
		"one bad chain":          "+a 10s +x !x yes +x yes !x yes 1h yes",
		"most chains fail":       "+a +b +c 10s yes !b yes !c no 1m yes",
		"bad chains, and outage": "+a +b 10s +x +y !x !y yes -a -b yes 1h yes +a +b yes",
		"a bad key among short":  "+a 1s =a yes +x !x yes 1h yes",
		"breaks later":           "+a +b 1h !a !b no 1h +c !c 1h no +d 5s no 5s yes",
		"typos":                  "+a 10s +x ?x +y ?y +z ?z yes 1h yes",
		"typos while idle":       "+a 1s =a 5m +x ?x +y ?y yes",
		"typo comes first":       "@keys _ 20s _ yes +x ?x yes 1h yes",
		"typo while new":         "@keys +x 30s ?x _ 79s _ no 1s _ yes",
		"no key starts":          "_ 20s _ yes +x ?x +y ?y no 1h no +a 10s yes",
		"known keys stop":        "+a =a +b =b 5m +a ?a +b ?b no 1h no",
		"starts nothing more":    "+a 10s +x ?x +y ?y yes @worker no",
		"hands over early":       "+a 9s -a 1h no",
	} {
		var now time.Duration
		r, runs := newRecord(func() time.Duration { return now }), map[placement.ChainID]*run{}
		for i, step := range strings.Fields(story) {
			chain := placement.ChainID(step[1:])
			switch step[0] {
			case '+':
				runs[chain] = r.start(chain)
			case '-', '!', '=':
				r.end(runs[chain], map[byte]error{'!': errors.New("broken"), '=': ErrIdle}[step[0]])
			case '?':
				r.end(runs[chain], &keeper.Attempt{Err: errors.New("broken"), Lasted: now - runs[chain].began})
			case '@':
				r.noteFault(step[1:])
			case '_': // an answer without chains
				r.noteSpare(true)
			case 'y', 'n':
				if why := r.judge(&Status{}); (why == "") != (step == "yes") {
					t.Errorf("%s: step %d is %q, but the verdict is %q", name, i+1, step, why)
				}
			default:
				d, _ := time.ParseDuration(step)
				now += d
			}
		}
	}
}
