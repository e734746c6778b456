package api

import (
	"fmt"
	"net/http"
	"strconv"
)

// Headers of requests and answers.
const (
	// HeaderRevision is the revision of the state in an answer.
	HeaderRevision = "Holdfast-Revision"
	// HeaderLineage identifies the history that revisions belong to; a restore begins a new
	// one. A request may send it with ?revision= or ?since=.
	HeaderLineage = "Holdfast-Lineage"
	// HeaderKnownLeader is "true" if the answering node knows a leader.
	HeaderKnownLeader = "Holdfast-Known-Leader"
	// HeaderLastContact is the time since the answering node heard from the leader, as a Go
	// duration string; "0s" on the leader.
	HeaderLastContact = "Holdfast-Last-Contact"
	// HeaderForwarded is the node that forwarded a request. A request is forwarded at most
	// once. The answer has it, too.
	HeaderForwarded = "Holdfast-Forwarded"
	// HeaderOwner is in a service's answer 421: the node has not processed the request, because
	// it does not own the chain. The value is the owner's service address, as in [Owner], or
	// empty if the node knows none. HeaderRevision says how new that knowledge is. See
	// [WriteNotOwner].
	HeaderOwner = "Holdfast-Owner"
	// HeaderRelay is in an answer of a worker that passes requests on to a process, as holdfast run does. Its
	// value is [RelayLost] or [RelayPassed]. Package route removes it.
	HeaderRelay = "Holdfast-Relay"
	// HeaderCannotStart is "true" in a worker's answer 421 if the reason is that the service of the chain
	// cannot start there. Package route keeps waiting, and names that cause if it waits in vain.
	HeaderCannotStart = "Holdfast-Cannot-Start"
	// HeaderActor and HeaderRole are the caller of a forwarded request and the caller's
	// role. Only the node port accepts them.
	HeaderActor = "Holdfast-Actor"
	HeaderRole  = "Holdfast-Role"
	// HeaderAskedIn is the raft term in which a node has sent this request before, when
	// the answer to that got lost.
	HeaderAskedIn = "Holdfast-Asked-In"
	// HeaderCode is the code of a [Problem], so that it is known before the body.
	HeaderCode = "Holdfast-Code"
	// HeaderConfirm is the cluster id, required to restore a snapshot.
	HeaderConfirm = "Holdfast-Confirm"
	// HeaderCluster is the id of the cluster that a snapshot belongs to.
	HeaderCluster = "Holdfast-Cluster"
	// HeaderIdempotencyKey identifies a write, so that a retry does not apply it again.
	HeaderIdempotencyKey = "Idempotency-Key"
	// HeaderOwnerToken is the token of a chain's owner, for content writes. A proxy sends it to the
	// owner's service, with HeaderChain and HeaderKey.
	HeaderOwnerToken = "Holdfast-Owner-Token"
	// HeaderChain is the chain of a request to a service.
	HeaderChain = "Holdfast-Chain"
	// HeaderKey is the key of such a request. "%", blanks and all but printable ASCII are
	// percent-encoded.
	HeaderKey = "Holdfast-Key"
	// HeaderLastEventID is the last event that the client received.
	HeaderLastEventID = "Last-Event-ID"
)

// Limits of requests.
const (
	BodyBytesMax      = 1 << 20  // of a JSON body
	BatchBodyBytesMax = 16 << 20 // of the body of chains:batch
	SupplyContentsMax = 128      // in one request to chains:supply
	SupplyBytesMax    = 64 << 10 // of each
	BatchChainsMax    = 10_000   // chains in one chains:batch
	ReportsBytesMax   = 16 << 20 // of the body of reports: 30,000 copies with the longest ids
	SnapshotBytesMax  = 4 << 30  // of a snapshot that is restored
	LimitDefault      = 100      // objects on one page
	LimitMax          = 1000
	ReasonBytesMax    = 1024
	KeyBytesMax       = 120 // of an idempotency key
)

// Consistencies of a read (?consistency=).
const (
	Stale        = "stale"        // the answering node's own state
	FromLeader   = "leader"       // the leader's state, which may be stale after a pause or partition
	Linearizable = "linearizable" // the leader's state, after a majority has confirmed the leader
)

// WriteNotOwner is the answer of a service to a request for a chain that its node does not own.
// It must not have processed any part of it, because the caller sends the request again, to the
// owner. owner is the address of that node, or "" if it is not known, and revision is that of the
// chain or of the whole state in which it is the owner.
func WriteNotOwner(w http.ResponseWriter, owner string, revision uint64) {
	w.Header().Set(HeaderOwner, owner)
	w.Header().Set(HeaderRevision, strconv.FormatUint(revision, 10))
	text := "this node does not own the chain, and knows no owner"
	if owner != "" {
		text = fmt.Sprintf("this node does not own the chain: ask %s", owner)
	}
	http.Error(w, text, http.StatusMisdirectedRequest)
}

// Values of [HeaderRelay].
const (
	RelayLost   = "lost"   // the process has not answered, and may have processed the request
	RelayPassed = "passed" // the status 421 is the process's own, and no refusal
)
