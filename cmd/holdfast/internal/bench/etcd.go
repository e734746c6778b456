package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// etcd is a cluster of etcd servers on loopback, with which Holdfast is compared. It is
// only available if etcd is installed.
type etcd struct {
	cfg     Setup
	program string
	version string
	members []*etcdMember
}

type etcdMember struct {
	name    string
	address string // for clients
	args    []string
	log     string
	running Process
}

// startEtcd starts three etcd servers with this election timeout, 0 for etcd's default. It
// returns nil if etcd is not installed.
func startEtcd(ctx context.Context, cfg Setup, dir string, election time.Duration) (*etcd, error) {
	program, err := exec.LookPath("etcd")
	if err != nil {
		return nil, nil //nolint:nilerr,nilnil // there is nothing to compare with
	}
	out, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("etcd --version: %w", err)
	}
	first, _, _ := strings.Cut(string(out), "\n")
	e := &etcd{cfg: cfg, program: program, version: "etcd " + strings.TrimPrefix(first, "etcd Version: ")}
	base, err := freePorts(2 * writeServers)
	if err != nil {
		return nil, err
	}
	var peers []string
	for i := range writeServers {
		peers = append(peers, fmt.Sprintf("e%d=http://%s", i+1, local(base+2*i)))
	}
	for i := range writeServers {
		m := &etcdMember{name: fmt.Sprintf("e%d", i+1), address: local(base + 2*i + 1)}
		peer, client := "http://"+local(base+2*i), "http://"+m.address
		m.log = filepath.Join(dir, m.name+".log")
		m.args = []string{
			"--name", m.name, "--data-dir", filepath.Join(dir, m.name), "--log-level", "error",
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--initial-cluster", strings.Join(peers, ","),
		}
		if election > 0 { // etcd allows no fewer than five heartbeats in an election timeout
			m.args = append(m.args, "--election-timeout", strconv.FormatInt(election.Milliseconds(), 10), "--heartbeat-interval", strconv.FormatInt(election.Milliseconds()/5, 10))
		}
		e.members = append(e.members, m)
		if err := e.start(m); err != nil {
			e.close()
			return nil, err
		}
	}
	if _, err := e.leader(ctx); err != nil {
		e.close()
		return nil, err
	}
	return e, nil
}

func (e *etcd) start(m *etcdMember) (err error) {
	if m.running, err = e.cfg.Start(e.program, m.args, m.log); err != nil {
		return fmt.Errorf("start %s: %w", e.program, err)
	}
	return nil
}

// close stops all servers.
func (e *etcd) close() {
	for _, m := range e.members {
		if m.running != nil {
			m.running.Kill()
			<-m.running.Ended()
		}
	}
}

// leader waits until all servers respond and agree on a leader, and returns it.
func (e *etcd) leader(ctx context.Context) (leader *etcdMember, err error) {
	err = until(ctx, "etcd has a leader", func() bool {
		leader = nil
		leaders := map[string]bool{}
		for _, m := range e.members {
			s, err := m.status(ctx)
			if err != nil || s.Leader == "" {
				return false
			}
			leaders[s.Leader] = true
			if s.Leader == s.Header.MemberID {
				leader = m
			}
		}
		return len(leaders) == 1 && leader != nil
	})
	return leader, err
}

type etcdStatus struct {
	Header struct {
		MemberID string `json:"member_id"`
	} `json:"header"`
	Leader string `json:"leader"`
}

func (m *etcdMember) status(ctx context.Context) (*etcdStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+m.address+"/v3/maintenance/status", strings.NewReader("{}"))
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	s := new(etcdStatus)
	return s, json.NewDecoder(resp.Body).Decode(s)
}

// writer returns a client that updates a few keys over a dedicated connection. It uses gRPC,
// like etcd's own clients.
func (m *etcdMember) writer(prefix string) write {
	conn := m.connect()
	return func(ctx context.Context, n int) error {
		key, value := fmt.Sprintf("%s-%d", prefix, n%ownChains), fmt.Sprintf(`{"desired":1,"labels":{"n":"%d"}}`, n)
		return conn.call(ctx, "KV/Put", slices.Concat(protobufBytes(1, key), protobufBytes(2, value)))
	}
}

// etcdRetry is how long clients wait for a write during a failover. A write that was
// forwarded to a dead leader would otherwise fail only after five seconds.
const etcdRetry = 50 * time.Millisecond

// failover kills the leader, or first pauses it, and returns for how long the clients of the others could not
// write.
func (e *etcd) failover(ctx context.Context, silent bool) (time.Duration, error) {
	old, err := e.leader(ctx)
	if err != nil {
		return 0, err
	}
	var clients []write
	for _, m := range e.members {
		if m != old {
			put := m.writer(m.name)
			clients = append(clients, func(ctx context.Context, n int) error {
				ctx, cancel := context.WithTimeout(ctx, etcdRetry)
				defer cancel()
				return put(ctx, n)
			})
		}
	}
	writing := startPulse(ctx, clients)
	defer writing.stop()
	if err := writing.beats(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	if silent {
		if err := old.running.Pause(); err != nil {
			return 0, err
		}
		if err := writing.beats(ctx); err != nil {
			return 0, err
		}
	}
	old.running.Kill()
	select {
	case <-old.running.Ended():
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	if err := writing.beats(ctx); err != nil {
		return 0, err
	}
	return writing.longest(began), e.start(old)
}
