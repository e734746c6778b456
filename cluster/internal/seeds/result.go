package seeds

import "github.com/holdfast-cluster/holdfast/cluster/rpc"

// Code is the kind of a seed's answer. The values are part of the API.
type Code string

// The codes.
const (
	Pending       Code = "pending"
	Unresolved    Code = "unresolved"
	Refused       Code = "connection-refused"
	NoAnswer      Code = "no-answer"
	HTTPPort      Code = "api-port"
	OtherProgram  Code = "other-program"
	Self          Code = "self"
	KeyMissing         = Code(rpc.CodeKeyMissing)
	KeyUnexpected      = Code(rpc.CodeKeyUnexpected)
	KeyDiffers         = Code(rpc.CodeKeyDiffers)
	TLSMissing    Code = "tls-missing"
	TLSUnexpected Code = "tls-unexpected"
	OtherCA       Code = "other-ca"
	Expired       Code = "certificate-expired"
	Rejected      Code = "certificate-rejected"
	OtherCluster  Code = "other-cluster"
	SameDirectory Code = "same-directory"
	NoCluster     Code = "no-cluster"
	NoLeader      Code = "no-leader"
	Joining       Code = "joining"
	NotAdmitted   Code = "not-admitted"
)

// Result is what a seed has answered.
type Result struct {
	Code   Code
	Detail string // the error text from the seed or the operating system; may be ""
}

// Transient reports whether the answer is normal while a cluster starts.
func (c Code) Transient() bool {
	switch c {
	case Pending, Unresolved, Refused, NoAnswer, Self, NoCluster, NoLeader, Joining:
		return true
	default:
		return false
	}
}

// Words returns what the seed has answered and what to do, each in lower case and without a period.
func (c Code) Words() (answer, advice string) {
	const (
		nodePort = "give --join the node port, which is the seed's --listen (by default 7400)"
		sameKey  = "give all nodes the same --gossip-key-file"
		allTLS   = "give --tls-ca, --tls-cert and --tls-key to all nodes or to none"
		checkTLS = "check --tls-ca and --tls-cert on both nodes"
	)
	switch c {
	case Pending:
	case Unresolved:
		return "the name of the seed does not resolve", "check --join and DNS"
	case Refused:
		return "connection refused, nothing listens there", "start the seed, or check the address in --join"
	case NoAnswer:
		return "no answer from the seed", "check that it runs, the address in --join, and firewalls"
	case HTTPPort:
		return "the seed answers HTTP or HTTPS, so it is an API port or another web server", nodePort
	case OtherProgram:
		return "another program listens there, not a Holdfast node", nodePort
	case Self:
		return "the seed is this node itself", "make sure that --join names another node"
	case KeyMissing:
		return "the seed has a gossip key, and this node has none", sameKey
	case KeyUnexpected:
		return "this node has a gossip key, and the seed has none", sameKey + ", or none"
	case KeyDiffers:
		return "the seed has another gossip key", sameKey
	case TLSMissing:
		return "the seed uses TLS, and this node does not", allTLS
	case TLSUnexpected:
		return "this node uses TLS, and the seed does not", allTLS
	case OtherCA:
		return "a certificate is from another CA, so TLS with the seed failed", checkTLS
	case Expired:
		return "a TLS certificate has expired or is not yet valid", "run holdfast tls renew, or check the clocks"
	case Rejected:
		return "a certificate was rejected, so TLS with the seed failed", checkTLS
	case OtherCluster:
		return "the seed belongs to another cluster", "check --cluster and --join"
	case SameDirectory:
		return "the seed uses the same data directory", "check --data-dir"
	case NoCluster:
		return "the seed is not in a cluster yet", "start enough nodes with --bootstrap-expect, or see its status"
	case NoLeader:
		return "the seed is in a cluster that has no leader", "see its status, and start the stopped voters"
	case Joining:
		return "the seed is in a cluster, whose leader has not admitted this node yet",
			"if this lasts, check that this node reaches the leader, and see the leader's log"
	case NotAdmitted:
		return "the cluster has refused this node", "remove the cause; this node keeps trying"
	}
	return "the seed has not answered yet", "wait a few seconds"
}
