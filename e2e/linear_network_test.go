//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// network gives each node its own network namespace. A router in another namespace connects
// them with each other and with the test. Routing rules drop the packets between two nodes,
// if necessary in one direction only, while clients still reach all nodes. A node's link
// can also be taken down.
//
// The addresses are from 198.18.0.0/15, which is reserved for network tests.
type network struct {
	t         *testing.T
	number    int
	count     int // nodes with a namespace of their own; any further ones run on the router
	mu        sync.Mutex
	cuts      map[[2]int]bool // from, to
	unplugged map[int]bool
}

// noNamespaces returns why this process cannot create network namespaces, or "" if it can.
func noNamespaces() string {
	if os.Geteuid() != 0 {
		return "network namespaces need root"
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return "network namespaces need the program ip"
	}
	name := fmt.Sprintf("hfprobe%d", os.Getpid())
	if out, err := exec.Command("ip", "netns", "add", name).CombinedOutput(); err != nil {
		return fmt.Sprintf("ip netns add: %s", strings.TrimSpace(string(out)))
	}
	_ = exec.Command("ip", "netns", "del", name).Run()
	return ""
}

// newNetwork creates a network for count nodes. It is removed when the test ends.
func newNetwork(t *testing.T, count int) *network {
	t.Helper()
	w := &network{t: t, count: count, cuts: map[[2]int]bool{}, unplugged: map[int]bool{}}
	lock := w.claim()
	remove := func() { // also removes what a killed run has left
		for i := 0; i <= count; i++ {
			_ = w.ip("netns del %s", w.namespace(i))
		}
		_ = w.ip("link del %s", w.link())
	}
	t.Cleanup(func() {
		remove()
		lock.Close()
	})
	remove()
	steps := []string{
		"netns add " + w.namespace(0),
		fmt.Sprintf("link add %s type veth peer name up0 netns %s", w.link(), w.namespace(0)),
		fmt.Sprintf("addr add %s/30 dev %s", w.address(0, 1), w.link()),
		fmt.Sprintf("link set %s up", w.link()),
		fmt.Sprintf("-n %s addr add %s/30 dev up0", w.namespace(0), w.address(0, 2)),
		fmt.Sprintf("-n %s link set up0 up", w.namespace(0)),
		fmt.Sprintf("-n %s link set lo up", w.namespace(0)),
		fmt.Sprintf("route add 198.18.%d.0/24 via %s", w.number, w.address(0, 2)),
		fmt.Sprintf("-n %s route add default via %s", w.namespace(0), w.address(0, 1)),
		fmt.Sprintf("netns exec %s sysctl -qw net.ipv4.ip_forward=1", w.namespace(0)),
	}
	for i := 1; i <= count; i++ {
		steps = append(steps,
			"netns add "+w.namespace(i),
			fmt.Sprintf("-n %s link add down%d type veth peer name eth0 netns %s", w.namespace(0), i, w.namespace(i)),
			fmt.Sprintf("-n %s addr add %s/30 dev down%d", w.namespace(0), w.address(i, 1), i),
			fmt.Sprintf("-n %s link set down%d up", w.namespace(0), i),
			fmt.Sprintf("-n %s addr add %s/30 dev eth0", w.namespace(i), w.host(i)),
			fmt.Sprintf("-n %s link set eth0 up", w.namespace(i)),
			fmt.Sprintf("-n %s link set lo up", w.namespace(i)),
			fmt.Sprintf("-n %s route add default via %s", w.namespace(i), w.address(i, 1)))
	}
	for _, step := range steps {
		if err := w.ip("%s", step); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// claim reserves a number that no other process uses. The lock is an abstract socket, so it
// ends with the process.
func (w *network) claim() net.Listener {
	for w.number = 1; w.number < 255; w.number++ {
		if lock, err := net.Listen("unix", "@holdfast-wires-"+strconv.Itoa(w.number)); err == nil {
			return lock
		}
	}
	w.t.Fatal("254 networks are in use")
	return nil
}

func (w *network) link() string { return fmt.Sprintf("hf%d", w.number) }

// namespace returns the name of node i's namespace; 0 is the router. Without a network, it returns "".
func (w *network) namespace(i int) string {
	if w == nil {
		return ""
	}
	if i > w.count {
		i = 0
	}
	return fmt.Sprintf("hf%d-%d", w.number, i)
}

// address returns the address of one end of the link to node i: 1 = router, 2 = node.
func (w *network) address(i, end int) string { return fmt.Sprintf("198.18.%d.%d", w.number, 4*i+end) }

func (w *network) host(i int) string { return w.address(i, 2) }

// hostPort returns where node i listens. The nodes on the router share its address, so each has other ports.
func (w *network) hostPort(i, port int) string {
	if i > w.count {
		return fmt.Sprintf("%s:%d", w.host(0), port+2*i)
	}
	return fmt.Sprintf("%s:%d", w.host(i), port)
}

func (w *network) ip(format string, args ...any) error {
	line := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", line, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// cut drops the packets from one node to another.
func (w *network) cut(from, to int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cuts[[2]int{from, to}] {
		return
	}
	if err := w.ip("-n %s rule add from %s to %s blackhole", w.namespace(0), w.host(from), w.host(to)); err != nil {
		w.t.Error(err)
		return
	}
	w.cuts[[2]int{from, to}] = true
}

// mend ends a cut, if it exists.
func (w *network) mend(from, to int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mendLocked([2]int{from, to})
}

func (w *network) mendLocked(cut [2]int) {
	if !w.cuts[cut] {
		return
	}
	delete(w.cuts, cut)
	if err := w.ip("-n %s rule del from %s to %s blackhole", w.namespace(0), w.host(cut[0]), w.host(cut[1])); err != nil {
		w.t.Error(err)
	}
}

// unplug takes a node's link down, so that its clients lose it, too.
func (w *network) unplug(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.ip("-n %s link set down%d down", w.namespace(0), i); err != nil {
		w.t.Error(err)
	}
	w.unplugged[i] = true
}

// heal ends all cuts.
func (w *network) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for cut := range w.cuts {
		w.mendLocked(cut)
	}
	for i := range w.unplugged {
		if err := w.ip("-n %s link set down%d up", w.namespace(0), i); err != nil {
			w.t.Error(err)
		}
	}
	clear(w.unplugged)
}
