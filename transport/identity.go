package transport

import (
	"fmt"
	"strings"
	"unicode"
)

// Kind is the protocol of a stream. The numbers are sent in the handshake.
type Kind uint8

// The kinds of streams.
const (
	KindRaft   Kind = 1 // consensus
	KindGossip Kind = 2 // membership: full exchanges and fallback probes
	KindRPC    Kind = 3 // one small request and its answer: see Call and ServeRPC
	KindHTTP   Kind = 4 // forwarded HTTP requests
	KindPull   Kind = 5 // content copied between nodes
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindRaft:
		return "raft"
	case KindGossip:
		return "gossip"
	case KindRPC:
		return "rpc"
	case KindHTTP:
		return "http"
	case KindPull:
		return "pull"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// isKnown reports whether the kind is one of the constants above.
func (k Kind) isKnown() bool { return k >= KindRaft && k <= KindPull }

// Identity identifies one end of a stream. Each field has at most 255 bytes of printable
// UTF-8.
type Identity struct {
	ClusterName string // name of the cluster; must be the same on both ends
	ClusterID   string // id of the cluster; empty until the node knows it
	Node        string // node id
	Instance    string // id of the data directory
	Process     string // random id of the process; set by the Mux if empty
}

// Codes of a Refused.
const (
	CodeBadPreamble       = "bad-preamble"       // another protocol, or malformed
	CodeBadVersion        = "bad-version"        // another version of the handshake
	CodeWrongClusterName  = "wrong-cluster-name" // the cluster names differ
	CodeWrongClusterID    = "wrong-cluster-id"   // both ends know their cluster id, and they differ
	CodeDuplicateInstance = "duplicate-instance" // two live processes use the same data directory, or copies of it
	CodeWrongInstance     = "wrong-instance"     // the stream is meant for another instance
	CodeKindRefused       = "kind-refused"       // this kind of stream is not accepted at the moment
	CodeOverloaded        = "overloaded"         // too many streams of this kind are waiting
)

// Refused is the answer of a node that refuses a stream. Config.Admit may use its own
// codes.
type Refused struct {
	Code   string // at most 255 bytes
	Detail string // one line, at most 255 bytes
}

// Error returns code and detail in one line.
func (r *Refused) Error() string { return fmt.Sprintf("refused (%s): %s", r.Code, r.Detail) }

// newRefusal builds a Refused.
func newRefusal(code, format string, args ...any) *Refused {
	return &Refused{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// checkPeer returns why two nodes must not communicate, or nil. Both ends call it.
func checkPeer(own, peer Identity) *Refused {
	switch {
	case own.ClusterName != peer.ClusterName:
		return newRefusal(CodeWrongClusterName, "node %q belongs to cluster %q, not %q: check --join and --cluster",
			own.Node, own.ClusterName, peer.ClusterName)
	case own.ClusterID != "" && peer.ClusterID != "" && own.ClusterID != peer.ClusterID:
		return newRefusal(CodeWrongClusterID,
			"node %q belongs to another cluster named %q, with id %s instead of %s: check --join",
			own.Node, own.ClusterName, own.ClusterID, peer.ClusterID)
	case own.Instance != "" && own.Instance == peer.Instance && own.Process != peer.Process:
		return newRefusal(CodeDuplicateInstance,
			"instance %s is already running as node %q: stop one of the two processes, and do not copy data directories",
			own.Instance, own.Node)
	}
	return nil
}

// sanitizeLine makes untrusted text printable on one line of at most fieldBytesMax bytes.
func sanitizeLine(s string) string {
	s = strings.ToValidUTF8(s, "?")
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
	if len(s) > fieldBytesMax {
		s = strings.ToValidUTF8(s[:fieldBytesMax], "")
	}
	return s
}

// isPrintable reports whether sanitizeLine would not change s.
func isPrintable(s string) bool { return s == sanitizeLine(s) }
