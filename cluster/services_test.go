package cluster

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// checked is an option for withOwners: each process serves HTTP, and has that checked. The machine's
// field health answers.
func checked(o *owners, c *Config) {
	m := o.machines[string(c.Node)]
	c.Service, c.ServiceCheck = strings.Replace(c.Listen, ":7400", ":8000", 1), "/healthz"
	listener, err := c.Network.Listen(c.Service)
	if err != nil {
		return // the last process was stopped, and has left its server
	}
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // until the machine is killed
		m.mu.Lock()
		health := m.health
		m.mu.Unlock()
		if health != nil {
			health(w, r)
		}
	}))
}

// Ways in which a service fails its check.
func hangs(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
func fails(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }

// answer sets how the service of a machine answers its check, until the returned function is called.
func (m *machine) answer(with http.HandlerFunc) (end func()) {
	set(m, &m.health, with)
	return func() { set(m, &m.health, nil) }
}

// blamed returns the cause of a node's condition service, or "".
func (o *owners) blamed(m *member) string {
	if c := o.lead().node.View().Node(placement.NodeID(m.name)).Condition(placement.ConditionService); c != nil {
		return c.Why
	}
	return ""
}

// tokens returns the tokens of the first chains.
func (o *owners) tokens(chains int) (all []placement.Token) {
	for i := range chains {
		all = append(all, o.lead().node.View().Owner(chain(i)).Token)
	}
	return all
}

// An owner whose service hangs, and does not even yield, must lose its chains within about 10 s,
// whether it leads or not. Its condition has the cause, outlasts the leader, and ends when the service
// answers again or the node restarts without a check.
//
//race:sample
func TestServiceHangs(t *testing.T) {
	for _, leads := range []bool{false, true} {
		withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
			m := o.owner(leads)
			advance(2 * time.Second) // it has passed a check
			machine := o.machines[m.name]
			mend, obey := machine.answer(hangs), machine.block(&machine.stubborn)
			o.owned(11*time.Second, placement.NodeID(m.name))
			obey()
			if err := o.lead().node.Transfer(o.t.Context(), "", "test"); err != nil {
				o.t.Fatal(err)
			}
			for range 8 {
				advance(time.Second)
				if why := o.blamed(m); !strings.HasSuffix(why, ":8000 fails the health check (GET /healthz): no answer within 1.5s") {
					o.t.Fatalf("the cause is %q", why)
				}
			}
			if leads {
				mend()
			} else {
				m.stop()
				o.start(m.number(), 3, o.on, func(c *Config) { c.ServiceCheck = "" })
			}
			o.until("the condition ends", 6*time.Second, func() bool { return o.blamed(m) == "" })
		}, checked)
	}
}

// No chain may move if only one node cannot reach the services, if a service fails twice or is slow to
// start, or if all fail and recover at about the same time.
func TestServiceFalseAlarms(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
		o.owner(true)
		m := o.owner(false)
		advance(2 * time.Second)
		before := o.tokens(3)
		calm := func(what string, d time.Duration) {
			o.t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); advance(250 * time.Millisecond) {
				for _, m := range o.members {
					if why := o.blamed(m); why != "" {
						o.t.Fatalf("%s: %s is blamed: %s", what, m.name, why)
					}
				}
			}
		}
		all := func(with http.HandlerFunc, gap time.Duration) {
			for _, machine := range o.machines {
				machine.answer(with)
				advance(gap)
			}
		}
		leader, _, _ := net.SplitHostPort(o.lead().cfg.Listen)
		all(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.RemoteAddr, leader+":") {
				hangs(w, r)
			}
		}, 0)
		calm("the leader reaches no service", 10*time.Second)
		all(fails, 0)
		calm("all fail twice", 1900*time.Millisecond)
		all(nil, 0)
		calm("all have recovered", 2*time.Second)

		all(fails, 700*time.Millisecond)
		advance(6 * time.Second)
		for _, m := range o.members {
			if why := o.blamed(m); !strings.HasSuffix(why, "status 500") {
				o.t.Errorf("all fail, and the cause of %s is %q", m.name, why)
			}
		}
		all(nil, 700*time.Millisecond)
		advance(6 * time.Second)
		if calm("all have recovered", time.Second); !slices.Equal(o.tokens(3), before) {
			o.t.Errorf("chains have moved: the tokens were %v, and are %v", before, o.tokens(3))
		}

		o.machines[m.name].answer(fails)
		m.stop()
		o.start(m.number(), 3, o.on)
		calm("a service is starting", 10*time.Second)
		o.until("a service that never starts is blamed", 10*time.Second, func() bool { return o.blamed(m) != "" })
	}, checked)
}

// The only node of a cluster must check itself, and keep its chain.
func TestServiceAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := w.start(1, 1, func(c *Config) {
			c.Service, c.ServiceCheck = "10.0.0.1:6379", "tcp"
			canOwn(c, untilAsked)
		})
		o := &owners{world: w}
		w.settle(1)
		o.own("c0")
		w.until("the closed port is noticed", 20*time.Second, func() bool { return o.blamed(m) != "" })
		if why, want := o.blamed(m), "its service at 10.0.0.1:6379 fails the health check (tcp): connection refused"; why != want {
			t.Errorf("the cause is %q, want %q", why, want)
		}
		if _, ok := m.node.Owned("c0"); !ok {
			t.Error("the node has lost its chain")
		}
		if _, err := m.cfg.Network.Listen("10.0.0.1:6379"); err != nil {
			t.Fatal(err)
		}
		w.until("the condition ends", 4*time.Second, func() bool { return o.blamed(m) == "" })
	})
}

func untilAsked(ctx context.Context, o holder.Ownership) error {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	return nil
}

// Other machines cannot check a service at a loopback address.
func TestServiceCheckOnLoopback(t *testing.T) {
	for _, c := range []struct {
		listen, advertise, service, check string
		ok                                bool
	}{
		{"10.0.0.1:7400", "", "127.0.0.1:80", "tcp", false},
		{"127.0.0.1:7400", "h1:7400", "https://localhost:80", "/up", false},
		{"10.0.0.1:7400", "", "[::1]:80", "tcp", false},
		{"10.0.0.1:7400", "", "127.0.0.1:80", "", true},
		{"10.0.0.1:7400", "", "10.0.0.1:80", "tcp", true},
		{"localhost:7400", "", "127.0.0.1:80", "tcp", true},
		{":7400", "127.0.0.2:7400", "127.0.0.1:80", "tcp", true},
	} {
		cfg := Config{Listen: c.listen, Advertise: c.advertise, Service: c.service, ServiceCheck: c.check}
		canOwn(&cfg, untilAsked)
		if err := cfg.validateServiceCheck(); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
