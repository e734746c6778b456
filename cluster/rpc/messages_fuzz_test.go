package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/allocated"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Limits for the memory used to decode a message: per byte, part of an item in a list
// that grows by doubling.
const (
	decodeBase  = 256 << 10
	decodeTimes = 256
)

// decoded decodes a message. It checks that the memory use is proportional and that
// encoding returns the same message.
func decoded[M any](t *testing.T, body []byte) (message M, ok bool) {
	t.Helper()
	var err error
	asked := allocated.Bytes(func() {
		_, err = Handle(func(_ context.Context, _ transport.Identity, m M) (struct{}, error) {
			message = m
			return struct{}{}, nil
		})(t.Context(), transport.Identity{}, body)
	})
	if asked > decodeBase+decodeTimes*uint64(len(body)) {
		t.Errorf("%d bytes of %T asked for %d of memory", len(body), message, asked)
	}
	if err != nil {
		if refused, is := errors.AsType[*transport.RPCError](err); !is || refused.Code != transport.RPCCodeInvalid {
			t.Errorf("%T: %v, want the caller to be told that it is invalid", message, err)
		}
		return message, false
	}
	sent, err := json.Marshal(message)
	if err != nil {
		t.Fatalf("read, but cannot be written: %v", err)
	}
	var again M
	if err := json.Unmarshal(sent, &again); err != nil {
		t.Fatalf("written, but cannot be read: %v", err)
	}
	if resent, err := json.Marshal(again); err != nil || !bytes.Equal(sent, resent) {
		t.Errorf("%s comes back as %s, %v", sent, resent, err)
	}
	return message, true
}

// foundedMachine returns the state of a cluster with one node and one chain, whose newest
// operation is that of entry.
func foundedMachine(t testing.TB) *fsm.Machine {
	t.Helper()
	m := fsm.New()
	announce := &fsm.Announce{Node: "n1", Instance: "i1", Process: "p1", Role: placement.RoleServer, FeatureLevel: fsm.Level}
	announce.SetAddresses(placement.Addresses{Node: "a1"})
	for i, body := range []fsm.Body{&fsm.Genesis{ClusterID: "c-1", Name: "blue", Lineage: "l-1"}, announce} {
		data, err := fsm.EncodeBatch(fsm.Batch{Now: placement.Time(time.Second), Ops: []fsm.Op{{Actor: "test", Body: body}}})
		if err != nil {
			t.Fatal(err)
		}
		results, err := m.Apply(uint64(i+1), 1, data)
		if err != nil || !results[0].OK() {
			t.Fatal(results, err)
		}
	}
	return m
}

// applied handles an operation like the leader. Every node must be able to apply and
// store what gets into the log.
func applied(t *testing.T, actor string, body fsm.Body) {
	t.Helper()
	op := fsm.Op{Actor: actor, Reason: "fuzz", Body: body}
	encoded, err := op.Encode()
	if err != nil || encoded.Size() > fsm.BatchBytesMax-128 {
		return // the caller gets the error
	}
	m := foundedMachine(t)
	data, err := fsm.EncodeEntry(fsm.Batch{Now: placement.Time(2 * time.Second), Term: 1}, []fsm.Encoded{encoded})
	if err != nil {
		t.Fatalf("taken, but no entry: %v", err)
	}
	before := m.View()
	results, err := m.Apply(3, 1, data)
	if err != nil {
		t.Fatalf("%+v ends every node: %v", body, err)
	}
	if after := m.View(); !results[0].OK() && after.Revision != before.Revision {
		t.Errorf("%+v was refused (%s) and has moved the revision from %d to %d", body, results[0].Detail, before.Revision, after.Revision)
	}
	m.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if _, err := placement.ParseNodeID(string(id)); err != nil || placement.CheckText("zone", n.Zone) != nil {
			t.Errorf("%+v made a node of a name or zone that cannot be: %v", body, err)
		}
		return true
	})
	var snapshot bytes.Buffer
	if _, err := m.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if _, err := fsm.ReadSnapshot(&snapshot); err != nil {
		t.Fatalf("after %+v the state cannot be restored: %v", body, err)
	}
	if answer, err := json.Marshal(results[0]); err != nil {
		t.Errorf("the answer %+v cannot be sent: %v", results[0], err)
	} else if strings.ContainsAny(results[0].Detail, "\n\r\x00\x1b") {
		t.Errorf("%s has control characters", answer)
	}
}

func actor(id placement.NodeID) string { return "node:" + string(id) }

// For requests with arbitrary bodies, the decoders must not panic or use excessive
// memory, accepted requests must not change when they are forwarded, and every node must
// be able to apply the resulting log entries.
func FuzzRequests(f *testing.F) {
	announce := fsm.Announce{Node: "n2", Instance: "i2", Process: "p2", Role: placement.RoleServer, Zone: "z", Version: "v1", FeatureLevel: fsm.Level, CapacityBytes: 1 << 30}
	announce.SetAddresses(placement.Addresses{Node: "a2", HTTP: "h2", Service: "s2"})
	announce.SetLabels(placement.Labels{{Key: "disk", Value: "ssd"}})
	announce.SetCapabilities(placement.Capabilities{{Key: "cores", Number: 8, IsNumber: true}, {Key: "gpu", Text: "a"}})
	report := placement.Report{Node: "n1", Lineage: "l-1", Incarnation: 2, Items: []placement.ReportItem{{Chain: "c", Epoch: 1, Phase: placement.ReportFailed, Error: "no"}}}
	inventory := placement.Report{Node: "n1", Lineage: "l-1", Incarnation: 2, Inventory: true, Items: []placement.ReportItem{{Chain: "c", Epoch: 1, Phase: placement.ReportReady, SHA256: strings.Repeat("a", 64), SizeBytes: 1}}}
	nameless, longZone := announce, announce
	nameless.Node, longZone.Zone = "n 2", strings.Repeat("z", 1<<16)
	self := pledge.Server{NodeID: "n1", Instance: "i1", Address: "a1"}
	crowd := []pledge.Server{self}
	for i := range 64 {
		crowd = append(crowd, pledge.Server{NodeID: "n", Instance: strconv.Itoa(i), Address: "a"})
	}
	add := func(method uint8, request any) {
		body, err := json.Marshal(request)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(method, body)
	}
	for i, request := range []any{
		PledgeRequest{Request: pledge.Request{Kind: pledge.KindStatus, From: pledge.Server{NodeID: "n2", Instance: "i2", Address: "a2"}, Cluster: "blue", Expect: 3}, Known: []pledge.Server{{NodeID: "n3", Instance: "i3", Address: "a3"}}},
		JoinRequest{Announce: announce},
		report,
		LeaveRequest{"n1", "i1", 2},
		ProbeRequest{Instance: "i1", Incarnation: 2},
		TermRequest{"i1", true},
		HeartbeatRequest{Heartbeat: time.Second, Why: "slow"},
		PledgeRequest{Request: pledge.Request{Kind: pledge.KindStatus, From: self, Cluster: "blue"}, Known: crowd},
		JoinRequest{},
		inventory,
	} {
		add(uint8(i), request)
	}
	add(1, JoinRequest{Announce: nameless})
	add(1, JoinRequest{Announce: longZone})
	f.Fuzz(func(t *testing.T, method uint8, body []byte) {
		switch method % 7 {
		case 0:
			decoded[PledgeRequest](t, body)
		case 1:
			if request, ok := decoded[JoinRequest](t, body); ok {
				applied(t, actor(request.Announce.Node), &request.Announce)
			}
		case 2:
			if report, ok := decoded[placement.Report](t, body); ok {
				applied(t, actor(report.Node), (*fsm.Report)(&report))
			}
		case 3:
			if request, ok := decoded[LeaveRequest](t, body); ok {
				applied(t, actor(request.Node), &fsm.Leave{Node: request.Node, Instance: request.Instance, Incarnation: request.Incarnation})
			}
		case 4:
			decoded[ProbeRequest](t, body)
		case 5:
			decoded[TermRequest](t, body)
		case 6:
			decoded[HeartbeatRequest](t, body)
		}
	})
}

// A body that is too long for its method must be refused before it is decoded. Otherwise
// a stranger's 4 MiB could use a hundred times as much memory, and a node could store a
// pledge that it cannot read again. Each method gets one byte too many.
func TestRequestsAreBounded(t *testing.T) {
	for method, most := range map[string]int{MethodPledge: PledgeBytesMax, MethodJoin: CallBytesMax, MethodLeave: CallBytesMax, MethodProbe: CallBytesMax, MethodTerm: CallBytesMax, MethodHeartbeat: CallBytesMax} {
		calls := new(counter)
		s := &Server{Calls: calls} // no handlers needed
		_, err := s.Serve(t.Context(), transport.Identity{}, method, make([]byte, most+1))
		if refused, ok := errors.AsType[*transport.RPCError](err); !ok || refused.Code != transport.RPCCodeTooLarge {
			t.Errorf("%s: %v", method, err)
		}
		if *calls != 1 {
			t.Errorf("%s: counted %v calls, want 1", method, *calls)
		}
	}
}

// The decoders of answers must behave like those of requests, and refusals must be passed
// on unchanged.
func FuzzAnswers(f *testing.F) {
	for i, answer := range []any{
		PledgeAnswer{Answer: pledge.Answer{From: pledge.Server{NodeID: "n2", Instance: "i2", Address: "a2"}, Cluster: "blue", Expect: 3, Outcome: pledge.Refused, Code: pledge.CodeMember, Text: "no"}},
		JoinAnswer{ClusterID: "c-1", Incarnation: 2, Index: 3, Heartbeat: time.Second},
		fsm.Result{Code: placement.Invalid, Detail: "no"},
		ProbeAnswer{Index: 7},
		TermAnswer{Term: 8},
		HeartbeatAnswer{Report: tuning.Report{Heartbeat: time.Second, Why: "slow"}, Running: 300 * time.Millisecond},
		"refused",
	} {
		body, err := json.Marshal(answer)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(uint8(i), body)
	}
	f.Fuzz(func(t *testing.T, method uint8, body []byte) {
		switch method % 7 {
		case 0:
			decoded[PledgeAnswer](t, body)
		case 1:
			decoded[JoinAnswer](t, body)
		case 2:
			if result, ok := decoded[fsm.Result](t, body); ok && result.OK() != (result.Code == "") {
				t.Errorf("%+v", result)
			}
		case 3:
			decoded[ProbeAnswer](t, body)
		case 4:
			decoded[TermAnswer](t, body)
		case 5:
			decoded[HeartbeatAnswer](t, body)
		case 6:
			refusal := &transport.RPCError{Code: string(body), Detail: "why"}
			err := DecodeError(refusal)
			if back, ok := errors.AsType[*RefusedError](err); ok && !cmp.Equal(encodeError(back), error(refusal)) {
				t.Errorf("%+v is passed on as %+v", refusal, back)
			}
		}
	})
}

type counter float64

// Add counts.
func (c *counter) Add(delta float64) { *c += counter(delta) }
