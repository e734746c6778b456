package bench

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// Process is a running child process.
type Process interface {
	Terminate()             // asks it to shut down
	Pause() error           // stops it without ending it
	Kill()                  // kills it
	Ended() <-chan struct{} // closed when it has ended
}

// Starter starts a program; "" is this one. Its output is appended to the file log.
type Starter func(program string, args []string, log string) (Process, error)

// Range of the ports for agents. It is below the ephemeral ports, so that the port of a
// restarting agent is still free.
const (
	portsFrom  = 17400
	portsUntil = 30000
)

// processes is a cluster on loopback in which each agent is a process.
type processes struct {
	cfg    FailoverConfig
	dir    string
	all    []*process
	web    *http.Transport
	remove func()
	synced float64 // synced writes per second of the disk, once fill has measured it
}

// process is one agent. It can be restarted.
type process struct {
	name    string
	address string // of its node port
	http    string // address of its API
	args    []string
	log     string
	calls   *client.Client // tries once
	patient *client.Client // tries again while there is no leader
	web     *http.Client
	running Process
}

// startProcesses starts the agents and waits until all of them are ready.
func startProcesses(ctx context.Context, cfg FailoverConfig) (*processes, error) {
	dir, remove, err := cfg.directory()
	if err != nil {
		return nil, err
	}
	p := &processes{cfg: cfg, dir: dir, web: &http.Transport{MaxIdleConnsPerHost: 16}, remove: remove}
	base, err := freePorts(3 * cfg.Nodes)
	if err != nil {
		remove()
		return nil, err
	}
	cfg.progress("starting %d agents, profile %s", cfg.Nodes, cfg.Profile)
	for i := range cfg.Nodes {
		one := p.process(i, base)
		addr := []string{"http://" + one.http}
		if one.calls, err = client.New(addr, client.WithHTTPClient(one.web), client.WithRetry(0)); err == nil {
			one.patient, err = client.New(addr, client.WithHTTPClient(one.web), client.WithRetry(failoverPatience))
		}
		if err == nil {
			err = p.start(one)
		}
		if err != nil {
			p.close()
			return nil, err
		}
		p.all = append(p.all, one)
	}
	if _, err := p.whole(ctx); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// freePorts returns the first port of a free range. It tries the ranges in random order, so
// that benchmarks that start at the same time do not choose the same one.
func freePorts(count int) (base int, err error) {
	ranges := (portsUntil - portsFrom) / count
	for _, i := range rand.Perm(ranges) {
		base = portsFrom + i*count
		free := true
		for port := base; free && port < base+count; port++ {
			ln, err := net.Listen("tcp", local(port))
			if free = err == nil; free {
				ln.Close()
			}
		}
		if free {
			return base, nil
		}
	}
	return 0, fmt.Errorf("no %d ports in a row are free from %d to %d", count, portsFrom, portsUntil)
}

func local(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// process returns agent number i. The first three or five agents found the cluster, the others
// join it.
func (p *processes) process(i, base int) *process {
	name := fmt.Sprintf("n%d", i+1)
	one := &process{
		name: name, address: local(base + 2*i), http: local(base + 2*i + 1), log: filepath.Join(p.dir, name+".log"),
		web: &http.Client{Transport: p.web},
		args: []string{
			"agent", "--node-id", name, "--data-dir", filepath.Join(p.dir, name), "--cluster", "bench",
			"--listen", local(base + 2*i), "--http", local(base + 2*i + 1), "--profile", p.cfg.Profile,
		},
	}
	if p.cfg.services {
		one.args = append(one.args, "--test-service", local(base+2*p.cfg.Nodes+i))
	}
	if p.cfg.WriteDelay > 0 {
		one.args = append(one.args, "--test-write-delay", p.cfg.WriteDelay.String())
	}
	founders := 3
	if p.cfg.Nodes >= 5 {
		founders = 5
	}
	if i < founders {
		one.args = append(one.args, "--bootstrap-expect", strconv.Itoa(founders))
	}
	for j := range founders {
		if j != i {
			one.args = append(one.args, "--join", local(base+2*j))
		}
	}
	return one
}

func (p *processes) start(one *process) (err error) {
	if one.running, err = p.cfg.Start("", one.args, one.log); err != nil {
		return fmt.Errorf("starting agent %s: %w", one.name, err)
	}
	return nil
}

// close kills all agents and removes their files.
func (p *processes) close() {
	p.web.CloseIdleConnections()
	for _, one := range p.all {
		one.running.Kill()
		<-one.running.Ended()
	}
	p.remove()
}

// leaderAmong returns the agent that says it is the leader, or nil.
func (p *processes) leaderAmong(ctx context.Context, some []*process) *process {
	for _, one := range some {
		asking, cancel := context.WithTimeout(ctx, time.Second)
		status, err := one.calls.Status(asking, client.At("stale"))
		cancel()
		if err == nil && status.Leader != nil && status.Leader.Node == one.name {
			return one
		}
	}
	return nil
}

// other returns any agent but this one.
func (p *processes) other(than *process) *process {
	if p.all[0] == than {
		return p.all[1]
	}
	return p.all[0]
}

// writer returns a client that updates the labels of a few chains over a dedicated connection.
func (one *process) writer(prefix string) write {
	web := new(http.Transport)
	return func(ctx context.Context, n int) error {
		url := fmt.Sprintf("http://%s/v1/chains/%s-%d", one.http, prefix, n%ownChains)
		body := strings.NewReader(fmt.Sprintf(`{"spec":{"desired":1,"labels":{"n":"%d"}}}`, n))
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, body)
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := web.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode >= http.StatusBadRequest {
			err = fmt.Errorf("a write was answered %s: %s", resp.Status, text)
		}
		return err
	}
}

// writersOf returns a client for each of these nodes.
func writersOf(all []*process) []write {
	writers := make([]write, len(all))
	for i, one := range all {
		writers[i] = one.writer("pulse-" + one.name)
	}
	return writers
}

// metrics is what a node has answered at /metrics.
type metrics string

// scrape returns the metrics of a node, or none if it does not answer.
func (one *process) scrape(ctx context.Context) metrics { return scrape(ctx, one.web, one.http) }

func scrape(ctx context.Context, web *http.Client, address string) metrics {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", http.NoBody)
	if err != nil {
		return ""
	}
	req.Header.Set("Accept-Encoding", "identity") // compressing would add to the processor time that is measured
	resp, err := web.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return ""
	}
	return metrics(text)
}

// value returns a metric without labels, or NaN if it is missing.
func (m metrics) value(name string) float64 {
	for line := range strings.SplitSeq(string(m), "\n") {
		if text, ok := strings.CutPrefix(line, name+" "); ok {
			if value, err := strconv.ParseFloat(text, 64); err == nil {
				return value
			}
		}
	}
	return math.NaN()
}
