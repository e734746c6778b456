package fsm

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

func digestOf(t *testing.T, v *View) string {
	t.Helper()
	sum, err := v.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(sum[:])
}

func viewOf(t *testing.T, snapshot []byte) *View {
	t.Helper()
	v, err := ReadSnapshot(bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Builds compare their digests, so that of an existing state must stay. If it has to change, raise
// DigestFormat.
func TestDigestIsStable(t *testing.T) {
	want := map[int]string{1: "f7758c1f6faf02f74bcb3bfd401e2c3d18c4fd56f08cefa2303f72e2bae47008"}[DigestFormat]
	if got := digestOf(t, viewOf(t, readGolden(t, "snapshot-3"))); got != want {
		t.Errorf("the digest in format %d is %s, want %s", DigestFormat, got, want)
	}
}

// A server that replayed the log must have the digest of one that was restored from the snapshot of
// a build with other wording. The test rewords each kind of text in a snapshot.
func TestDigestIgnoresWording(t *testing.T) {
	r := richRig(t, Level)
	r.do(r.ends(placement.KindCallOff, "moved", placement.ReasonTargetLost))
	r.batch(Batch{Ops: []Op{{Body: NewPutChain("failing", spec(2)), Request: Request{"quarantined", make([]byte, HashBytes)}}}})
	saved := r.bytes()
	want := digestOf(t, r.m.View())
	if !bytes.Equal(saved, r.bytes()) {
		t.Fatal("computing the digest has changed the state")
	}
	for name, reword := range map[string]func(*state){
		"refusal": func(s *state) { r, _ := s.requests.Get("key-1"); r.answer.Detail = "other words" },
		"answer":  func(s *state) { r, _ := s.requests.Get("quarantined"); r.answer.Chain.Quarantine.Error = "other words" },
		"history": func(s *state) { s.decisions.at(0).value.Decision.Reason.Detail = "other words" },
		"act":     func(s *state) { s.auditLog.at(0).value.After = `{"other":"words"}` },
		"chain":   func(s *state) { s.chain("failing").Quarantine.Error = "other words" },
	} {
		s, err := readSnapshot(bytes.NewReader(saved), 0)
		if err != nil {
			t.Fatal(err)
		}
		reword(s)
		other := viewBytes(t, s.immutableView())
		if bytes.Equal(other, saved) {
			t.Errorf("%s: the test has changed nothing", name)
		}
		if got := digestOf(t, viewOf(t, other)); got != want {
			t.Errorf("%s: other wording gives another digest", name)
		}
	}
}

// Every record of a snapshot must count. The test changes the first number in each.
func TestDigestCoversEveryRecord(t *testing.T) {
	saved := richRig(t, Level).bytes()
	want, count := digestOf(t, viewOf(t, saved)), 0
	rebuild(t, saved, func(_ recordKind, body []byte) []byte { count++; return body })
	for target := range count {
		at, changed := 0, recordKind(0)
		other := rebuild(t, saved, func(kind recordKind, body []byte) []byte {
			if at++; at-1 != target {
				return body
			}
			changed = kind
			return withOtherNumber(t, kind, body)
		})
		if digestOf(t, viewOf(t, other)) == want {
			t.Errorf("record %d, of kind %d, does not count", target, changed)
		}
	}
}

func withOtherNumber(t *testing.T, kind recordKind, body []byte) []byte {
	t.Helper()
	var fields map[int]any
	if err := cborModes.dec.Unmarshal(body, &fields); err != nil {
		t.Fatal(err)
	}
	key := 1
	if kind == recHeader {
		key = 5 // the feature level cannot rise
	}
	for ; key < 32; key++ {
		if n, ok := fields[key].(uint64); ok {
			fields[key] = n + 1
			break
		}
	}
	if kind == recChains {
		fields[5].([]byte)[1] ^= 1 // the generation of the first chain
	}
	if kind == recVersionHistory {
		fields[7] = uint64(1) // it may have no number: fence an owner
	}
	out, err := cborModes.enc.Marshal(fields)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// The checksum at the end of a snapshot may arrive in pieces.
func TestTailKeepsTheEnd(t *testing.T) {
	data := []byte("0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")
	for cut := range data {
		var end tailWriter
		_, _ = end.Write(data[:cut])
		_, _ = end.Write(data[cut:])
		if !bytes.HasSuffix(data, end[:]) {
			t.Errorf("cut at %d: got %q", cut, end)
		}
	}
}
