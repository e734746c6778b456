package membership

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// Even if a stranger claims to be many servers, a node must remember only a limited
// number and list only as many as others accept. The test makes two thousand calls.
func TestDiscoveredIsBounded(t *testing.T) {
	d := newDiscoveredServers("blue", "self")
	for i := range 2000 {
		s := pledge.Server{NodeID: "n", Instance: strconv.Itoa(i), Address: "a"}
		d.addContact(s, "blue")
		d.addReported([]pledge.Server{{Instance: "told" + s.Instance}})
	}
	if now := time.Now(); len(d.contacts) > seenServersMax || len(d.reportedByPeers) > seenServersMax ||
		len(d.recentContacts(now)) > pledgeCallsMax {
		t.Errorf("%d and %d servers are remembered, %d named",
			len(d.contacts), len(d.reportedByPeers), len(d.recentContacts(now)))
	}
	clear(d.contacts)
	for i := range pledgeCallsMax {
		name := strings.Repeat("\x01", nameBytesMax/3-2) + strconv.Itoa(10+i) // each byte is escaped to six
		d.addContact(pledge.Server{NodeID: name, Instance: name, Address: name}, "blue")
		d.addContact(pledge.Server{NodeID: strings.Repeat("n", nameBytesMax), Instance: "long" + name}, "blue")
	}
	named := d.recentContacts(time.Now())
	call, err := json.Marshal(rpc.PledgeRequest{Known: named})
	if err != nil || len(named) != pledgeCallsMax || len(call) > rpc.PledgeBytesMax-4096 {
		t.Errorf("%d servers are named to others in %d bytes: %v", len(named), len(call), err)
	}
}

// A call must add only a limited number of servers, and never the node itself.
func FuzzDiscovered(f *testing.F) {
	self := pledge.Server{NodeID: "n1", Instance: "i1", Address: "a1"}
	crowd := []pledge.Server{self}
	for i := range 2 * pledgeCallsMax {
		crowd = append(crowd, pledge.Server{NodeID: "n", Instance: strconv.Itoa(i), Address: "a"})
	}
	body, err := json.Marshal(rpc.PledgeRequest{Request: pledge.Request{Kind: pledge.KindStatus, From: self, Cluster: "blue"}, Known: crowd})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(body)
	f.Fuzz(func(t *testing.T, body []byte) {
		var call rpc.PledgeRequest
		if json.Unmarshal(body, &call) != nil {
			return
		}
		d := newDiscoveredServers("blue", self.Instance)
		d.addContact(call.Request.From, call.Request.Cluster)
		d.addReported(call.Known)
		now := time.Now()
		if got := len(d.allRecent(now)); got > pledgeCallsMax+1 {
			t.Errorf("one call names %d servers", got)
		}
		for _, s := range d.allRecent(now) {
			if s.Instance == self.Instance {
				t.Errorf("the node takes %+v for another", s)
			}
		}
	})
}
