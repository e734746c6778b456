package testcluster

import (
	"net"
	"reflect"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
)

// warnf logs a warning only once per format string, because every node would otherwise repeat it.
func (c *Cluster) warnf(format string, args ...any) {
	if _, logged := c.loggedWarnings.LoadOrStore(format, true); !logged {
		c.t.Logf("warning: "+format, args...)
	}
}

// checkScorer reports the first panic of a scorer. The node recovers from the panic, so the test might never
// notice. Only the leader has the stack trace, and discards it when its term ends.
func (c *Cluster) checkScorer() {
	leader := c.Leader()
	if leader == 0 {
		return
	}
	node := c.Node(leader).Node()
	if node == nil { // it has just been restarted
		return
	}
	f := scoring.Find(node.ScorerReport().Faults, scoring.FaultPanic)
	if f == nil || c.scorerPanicked.Swap(true) {
		return
	}
	stack := f.Stack[strings.Index(f.Stack, "\npanic(")+1:]
	stack, _, _ = strings.Cut(stack, "\n"+reflect.TypeFor[scoring.Watch]().PkgPath()) // cut the scheduler's frames
	if c.opts.StrictScorer {
		c.failf("the scorer's %s\n%s", f.Example, stack)
	} else {
		c.warnf("the scorer's %s; Options.StrictScorer makes that a failure\n%s", f.Example, stack)
	}
}

// warnIfConfigChanged warns if the service changed h.Config after Start, when changes have no effect. The service must
// have returned.
func (h *Host) warnIfConfigChanged() {
	for field, was := range reflect.ValueOf(h.configAtStart).Fields() {
		is := reflect.ValueOf(h.Config).FieldByIndex(field.Index)
		same := true
		switch was.Kind() {
		case reflect.Struct: // the hooks, which a service cannot set
		case reflect.Func, reflect.Pointer:
			same = was.Pointer() == is.Pointer()
		case reflect.Interface: // its value may contain functions, which cannot be compared
			same = reflect.TypeOf(was.Interface()) == reflect.TypeOf(is.Interface())
		default:
			same = reflect.DeepEqual(was.Interface(), is.Interface())
		}
		if !same {
			h.cluster.warnf("the service of node %s has changed Config.%s after Start, which has no effect",
				h.member.name, field.Name)
		}
	}
}

// loopbackListener wraps a service's listener on a loopback address. The simulated network lets other
// machines connect to it, although a real network would not.
type loopbackListener struct {
	net.Listener
	host    *Host
	address string
}

// Accept implements [net.Listener]. It warns of a connection from another machine.
func (l loopbackListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && !strings.HasPrefix(conn.RemoteAddr().String(), l.host.IP+":") {
		l.host.cluster.warnf("another machine has reached %s on node %s, which a real network would not allow: "+
			"listen on Host.IP", l.address, l.host.member.name)
	}
	return conn, err
}
