//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

const (
	sizeVoters = 5
	sizePoll   = 250 * time.Millisecond // rarely, because each question costs the nodes something
	sizeLimit  = 3 * time.Minute        // of a phase
	sizeRow    = "%-9s %8s %7s %10s %9s %9s %8s %8s %9v %10v %9v\n"
)

// TestSize: nodes that join by seeds all at once place chains, empty a node, and survive the loss of their leader.
// It prints what each phase costs. HOLDFAST_NODES makes it the measurement of `make bench-size`.
func TestSize(t *testing.T) {
	t.Parallel()
	nodes, chains, idle := sizeVoters+2, 20, 100*time.Millisecond
	if text := os.Getenv("HOLDFAST_NODES"); text != "" {
		var err error
		nodes, err = strconv.Atoi(text)
		if err != nil || nodes <= sizeVoters {
			t.Fatalf("HOLDFAST_NODES is %q: use a number above %d", text, sizeVoters)
		}
		chains, idle = 2000, 15*time.Second
	}
	m := prepare(t, t.TempDir(), nodes, "--profile", "auto", "--insecure")
	if noNamespaces() == "" {
		m.network = newNetwork(t, sizeVoters) // so that the kernel counts the traffic of each voter
	}
	s := &sizeRun{machines: m, term: 1} // raft bootstraps in term 1, without an election
	fmt.Printf(sizeRow, fmt.Sprint(nodes, " nodes"), "", "leader", "", "", "", "follower", "all", "", "false", "")
	fmt.Printf(sizeRow, "", "time", "CPU", "memory", "sent", "received", "CPU", "CPU",
		"elections", "suspicions", "in gossip")

	s.phase("bootstrap", func() { s.join(1, sizeVoters) })
	s.phase("join", func() { s.join(sizeVoters+1, nodes) })
	s.phase("place", func() { s.placeChains(chains) })
	s.phase("drain", func() { s.drain(chains) })
	s.phase("settle", func() { <-time.After(idle) }) // new standbys get fewer heartbeats only after a while
	s.phase("idle", func() { <-time.After(idle) })
	s.phase("failover", s.loseLeader)
}

// sizeRun is a cluster whose phases are measured.
type sizeRun struct {
	*machines
	term uint64 // at the end of the last phase
}

// await waits until the status of the cluster has a leader, and satisfies done.
func (s *sizeRun) await(what string, done func(*api.ClusterStatus) bool) *api.ClusterStatus {
	s.t.Helper()
	c := s.retrying(0, s.alive()...)
	for began := time.Now(); ; <-time.After(sizePoll) {
		status, err := c.Status(s.t.Context())
		if err == nil && status.Leader != nil && done(status) {
			return status
		}
		if time.Since(began) > sizeLimit {
			s.t.Fatalf("%s: not within %v: status %+v, error %v", what, sizeLimit, status, err)
		}
	}
}

// join starts the nodes from first to last, and waits until they are ready.
func (s *sizeRun) join(first, last int) {
	for i := first; i <= last; i++ {
		s.start(i)
	}
	s.await("all nodes are alive", func(status *api.ClusterStatus) bool { return status.Nodes.Alive == last })
	for i := first; i <= last; i++ {
		c := s.retrying(0, i)
		s.eventually(sizeLimit, fmt.Sprintf("n%d is ready", i), func() error { return c.Ready(s.t.Context(), true) })
	}
}

// placeChains creates chains with three copies each, and waits until all are healthy.
func (s *sizeRun) placeChains(count int) {
	var items []api.BatchItem
	for i := range count {
		items = append(items, api.BatchItem{ID: fmt.Sprintf("chain-%04d", i), Spec: chainSpec(3)})
	}
	for batch := range slices.Chunk(items, 500) {
		if _, err := s.retrying(sizeLimit, s.alive()...).PutChains(s.t.Context(), batch); err != nil {
			s.t.Fatal(err)
		}
	}
	s.awaitHealthy(count)
}

func (s *sizeRun) awaitHealthy(chains int) {
	s.await("all chains are healthy", func(status *api.ClusterStatus) bool { return status.Chains.Healthy == chains })
}

// drain empties the node that has the most copies among those that joined.
func (s *sizeRun) drain(chains int) {
	c := s.retrying(sizeLimit, s.alive()...)
	nodes, err := c.Nodes(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	nodes = slices.DeleteFunc(nodes, func(n api.Node) bool { return n.Voter })
	fullest := slices.MaxFunc(nodes, func(a, b api.Node) int { return a.Holders.Ready - b.Holders.Ready })
	if fullest.Holders.Ready == 0 {
		s.t.Fatal("no node that has joined has a copy")
	}
	if _, err := c.Drain(s.t.Context(), fullest.ID, 0, "measurement"); err != nil {
		s.t.Fatal(err)
	}
	s.await(fullest.ID+" is empty", func(*api.ClusterStatus) bool {
		n, err := c.Node(s.t.Context(), fullest.ID)
		return err == nil && n.Eligibility == "drained" && n.Holders.Ready == 0
	})
	s.awaitHealthy(chains)
}

// loseLeader kills the leader, and waits until its successor has found it dead, and all others alive.
func (s *sizeRun) loseLeader() {
	killed := s.leader()
	s.kill(killed)
	s.await("only the old leader is dead", func(status *api.ClusterStatus) bool {
		return status.Nodes.Dead == 1 && status.Nodes.Alive == s.count-1
	})
	// Without this check, a change in the words of the log would look like no false suspicion.
	namesKilled := func(match []string) bool { return match[1] == strconv.Itoa(killed) }
	for _, i := range s.alive() {
		if slices.ContainsFunc(leaderSuspects.FindAllStringSubmatch(s.process(i).Output(), -1), namesKilled) {
			return
		}
	}
	s.t.Errorf("no log has a suspicion of n%d that matches %q", killed, leaderSuspects)
}

// phase runs a phase and prints its row. The leader is that at its end, and the follower is the median of the
// nodes that have joined.
func (s *sizeRun) phase(name string, run func()) {
	before, began := s.spent(), time.Now()
	run()
	took, after := time.Since(began), s.spent()
	status := s.await("a leader is known", func(*api.ClusterStatus) bool { return true })

	var leader spending
	var followers []time.Duration
	var all time.Duration
	var byLeader, byGossip int
	for i, now := range after {
		used := now.since(before[i])
		all += used.cpu
		byLeader += s.falseSuspicions(leaderSuspects, used.log)
		byGossip += s.falseSuspicions(gossipSuspects, used.log)
		if fmt.Sprintf("n%d", i) == status.Leader.Node {
			leader = used
		} else if i > sizeVoters || len(after) == sizeVoters {
			followers = append(followers, used.cpu)
		}
	}
	slices.Sort(followers)
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
	mebibytes := func(bytes int64) string {
		if bytes == 0 {
			return "-" // traffic is only counted with namespaces
		}
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	}
	fmt.Printf(sizeRow, name, seconds(took),
		seconds(leader.cpu), mebibytes(leader.memory), mebibytes(leader.sent), mebibytes(leader.received),
		seconds(followers[len(followers)/2]), seconds(all), status.Term-s.term, byLeader, byGossip)
	s.term = status.Term
}

// The lines with which a node logs that it suspects another one.
var (
	leaderSuspects = regexp.MustCompile(`msg=observation .*member=n(\d+) was=alive`)
	gossipSuspects = regexp.MustCompile(`Suspect n(\d+) has failed`)
)

// falseSuspicions counts the lines of a log that suspect a node whose process runs.
func (s *sizeRun) falseSuspicions(suspects *regexp.Regexp, log string) (count int) {
	for _, match := range suspects.FindAllStringSubmatch(log, -1) {
		if i, _ := strconv.Atoi(match[1]); s.process(i) != nil {
			count++
		}
	}
	return count
}

// spending is what a process has used.
type spending struct {
	cpu            time.Duration
	memory         int64 // resident bytes
	sent, received int64 // bytes on the link of its namespace, with all headers
	log            string
}

func (s spending) since(earlier spending) spending {
	s.cpu -= earlier.cpu
	s.sent -= earlier.sent
	s.received -= earlier.received
	s.log = s.log[len(earlier.log):]
	return s
}

// spent returns what each running node has used since its start.
func (s *sizeRun) spent() map[int]spending {
	const tick = 10 * time.Millisecond // the unit of times in /proc
	all := map[int]spending{}
	for _, i := range s.alive() {
		p := s.process(i)
		stat := s.procNumbers(p.Pid, "stat", ") ") // from the third field of proc_pid_stat(5)
		one := spending{
			cpu:    time.Duration(stat[11]+stat[12]) * tick,
			memory: stat[21] * int64(os.Getpagesize()),
			log:    p.Output(),
		}
		if s.network != nil && i <= sizeVoters {
			link := s.procNumbers(p.Pid, "net/dev", "eth0:")
			one.received, one.sent = link[0], link[8]
		}
		all[i] = one
	}
	return all
}

// procNumbers returns the fields that follow a mark in a file of a process. Those that are no numbers are 0.
func (s *sizeRun) procNumbers(pid int, file, mark string) (numbers []int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	_, rest, found := strings.Cut(string(text), mark)
	if err != nil || !found {
		s.t.Fatalf("process %d has no %q in its %s: %v", pid, mark, file, err)
	}
	for field := range strings.FieldsSeq(rest) {
		number, _ := strconv.ParseInt(field, 10, 64)
		numbers = append(numbers, number)
	}
	return numbers
}
