package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Server is a member of the raft configuration.
type Server struct {
	Node     placement.NodeID // "" until the server has registered with the leader
	Instance string
	Address  string // "" if another server has taken it
	Voter    bool
}

// Status is a node's view of raft at one moment.
type Status struct {
	Leader      *rpc.Leader // nil = unknown
	IsLeader    bool        // this node leads, and has passed the barrier of its term
	Term        uint64
	Index       uint64        // last entry applied locally
	CommitIndex uint64        // as far as this node knows
	LastContact time.Duration // since the last contact with the leader; 0 on the leader, negative = never
	Voters      []placement.NodeID
	Servers     []Server // the raft configuration
}

// Status returns the current status. It never blocks.
func (r *Runtime) Status() Status {
	s := Status{Index: r.View().Index, LastContact: -1}
	server := r.server.Load()
	if server == nil {
		return s
	}
	s.Leader, s.IsLeader = r.Leader(), r.IsLeader()
	s.Term, s.CommitIndex = server.raft.CurrentTerm(), server.raft.CommitIndex()
	if server.raft.State() == raft.Leader {
		s.LastContact = 0
	} else if heard := server.raft.LastContact(); !heard.IsZero() {
		s.LastContact = time.Since(heard)
	}
	s.Servers = r.Servers()
	for _, one := range s.Servers {
		if one.Voter {
			if s.Leader == nil { // with a leader, a voter without a name was removed, so leave it unnamed
				one.Node = r.voterName(one)
			}
			s.Voters = append(s.Voters, one.Node)
		}
	}
	slices.Sort(s.Voters)
	return s
}

// Servers returns the raft configuration.
func (r *Runtime) Servers() []Server {
	book := r.addresses() // cached, because every read calls this
	configuration := r.configuration()
	if !slices.Equal(configuration, book.servers) {
		return namedServers(configuration, book.nodeByInstance)
	}
	return slices.Clone(book.namedServers)
}

func namedServers(configuration []raft.Server, nodes map[string]*placement.Node) []Server {
	servers := slices.Grow([]Server(nil), len(configuration))
	for _, s := range configuration {
		servers = append(servers, serverOf(s, nodes))
	}
	return servers
}

func serverOf(s raft.Server, nodes map[string]*placement.Node) Server {
	one := Server{Instance: string(s.ID), Address: dialAddress(s), Voter: s.Suffrage == raft.Voter}
	if node := nodes[one.Instance]; node != nil {
		one.Node = node.ID
	}
	return one
}

// WorstDelays returns the longest recent synced write, and the longest recent delay of a timer.
func (r *Runtime) WorstDelays() (write, timer time.Duration) {
	return r.storage.Load().log.WorstWrite(), r.timerLag.longWindow.Get(time.Now())
}
