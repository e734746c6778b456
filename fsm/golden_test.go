package fsm

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-cluster/holdfast/placement"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// samples returns one operation of every kind, with every field set.
func samples() []Body {
	floor, gap, cooldown, delay := 0.4, 0.1, time.Minute, time.Second
	spec := placement.Spec{
		Desired: 2, MinReady: 1, SizeBytes: 3, Weight: 4, Labels: placement.Labels{{Key: "team", Value: "blue"}},
		Policy: placement.PolicyLazy, Floor: &floor, Gap: &gap, Cooldown: &cooldown, RepairDelay: &delay,
		Require: []string{"ssd"}, Prefer: []string{"zone=a"},
		Spread: placement.SpreadEven, MaxPerZone: 2, AntiAffinity: []string{"team=red"}, Colocate: []string{"chain=c2"}, Near: []string{"zone=b"},
		Owned: true, Uses: placement.Resources{{Name: "cpu", Amount: 1500}}, Isolate: placement.IsolateRack, Pool: "p",
		Acks: new(1), OnSilence: placement.SilenceContinue,
	}
	put := PutChain{Chain: "c1", Spec: specToRecord(spec), IfGeneration: 5, CreateOnly: true, From: "n1", KeepOwned: true, KeepUses: true, KeepIsolate: true}
	put.KeepOnSilence = true
	announce := &Announce{
		Node: "n1", Instance: "i1", Process: "p1", Role: placement.RoleServer, Zone: "a", CapacityBytes: 6,
		Version: "v1.0.0", FeatureLevel: 1, Ended: 6, Rack: "r1", LoadCapacity: 2500, NonVoter: true,
		FailedStop: true,
	}
	announce.SetResources(placement.Resources{{Name: "cpu", Amount: 8000}})
	announce.SetLabels(placement.Labels{{Key: "ssd", Value: "yes"}})
	announce.SetCapabilities(placement.Capabilities{{Key: "cores", Number: 8, IsNumber: true}, {Key: "gpu", Text: "a100"}})
	announce.SetAddresses(placement.Addresses{Node: "n1:7400", HTTP: "n1:7401", Service: "n1:80"})
	config := placement.DefaultConfig()
	config.WriteCopies, config.MoveBandwidth = 2, 1<<20
	config.BalanceResources, config.DiskFull, config.StateQuota = "load,cpu", 0.9, 1<<30
	config.ReturnBanCooldowns = 3
	config.LoadHalfLife = placement.HalfLife(time.Hour)
	config.EvictAfter = time.Minute
	config.EvictShare = 0.05
	return []Body{
		&Genesis{"cluster", "name", "lineage"}, announce,
		&Observe{"n1", 7, placement.NodeSuspect}, &MarkCopiesLost{"n1", 7}, &Leave{"n1", "i1", 7}, &RemoveNode{"n1", true},
		&SetEligibility{"n1", placement.Draining, time.Hour}, &SetWeight{"n1", 500_000},
		&put, &PutChains{Items: []PutChain{put}}, &DeleteChain{"c1", 5, true},
		&Report{
			Node: "n1", Lineage: "lineage", Incarnation: 7, Inventory: true, NoSpace: true, Revision: 8,
			After: "c0", Until: "c9",
			Items: []placement.ReportItem{{
				Chain: "c1", Epoch: 9, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 10,
				BytesDone: 11, BytesTotal: 12, Error: "why", Foreign: true, Staged: true, Successor: "n2", Version: 28,
				Data: "lineage-39", LeftBehind: true, NoSpace: true, Origin: "c0",
			}},
		},
		NewDecide(placement.Decision{
			Kind: placement.KindOpenMove, Cause: placement.CauseForced, Chain: "c1", ChainRevision: 13, Move: 14, From: "n1", To: "n2",
			Source: "n3", Mode: placement.EvictFirst, ScoreFrom: 15, ScoreTo: 16, Forced: 17,
			Reason: placement.Reason{Name: placement.ReasonForced, Detail: "words"}, Relief: true, ScoredBy: "source s",
		}),
		&EvictChain{27, decisionToRecord(placement.Decision{
			Kind: placement.KindHandOver, Cause: placement.CauseBalance, Chain: "c1", ChainRevision: 13, Move: 14,
			From: "p:34", To: "p:35", Source: "n3", Mode: placement.PlaceFirst, ScoreFrom: 15, ScoreTo: 16, Forced: 17,
			Reason: placement.Reason{Name: placement.ReasonBelowFloor, Detail: "words"}, Relief: true, ScoredBy: "source s",
		}), true},
		&PutConfig{Config: configRecord(config), IfGeneration: 18}, &SetFreeze{time.Minute}, &Thaw{}, &ResumeRepair{},
		&Force{"c1", "n1", "n2"},
		&CommitContent{"c1", 19, sha(2), 20, []StoredCopy{{"n1", 7, 9}}, "lineage", 26},
		&RaiseLevel{1}, &ReleaseGuard{}, &PurgeOrphan{"n1", "c1"}, &SetHeartbeat{time.Second}, &AwaitContent{"c1"},
		&CancelMove{"c1"}, &RetryChain{"c1"}, &PinChain{"c1", time.Hour},
		&StartMaintenance{"n1", time.Hour, []placement.NodeID{"n1", "n2"}}, &EndMaintenance{"n1"},
		&Elected{"n1"}, &GrantOwners{"n1", 7, []placement.ChainID{"c1"}}, &HandOver{"c1", "n2", placement.YieldOperator},
		&ReleaseOwners{[]Release{{"c1", 27, true, EndingAborted}}}, &ExpireLease{7}, &SettleLeases{time.Minute},
		&SetLoads{[]placement.ChainID{"c1"}, []int64{1500}},
		&UndeleteChain{"c1"}, &RevertChain{"c1", sha(3)}, &PurgeVersions{"c1"}, &PurgeChain{"c1", 5, true},
		&ReplaceContent{"c1", 19, sha(2), 20, []StoredCopy{{"n1", 7, 9}}, "lineage", 26},
		&ApplyPlan{Basis{29, 30}, []placement.NodeID{"n1"}, []SetWeight{{"n2", 500_000}}, new(configRecord(config))},
		&SetCondition{"n1", 7, placement.ConditionSlowDisk, "why"},
		&PutPool{"p", 31, true, placement.SilenceContinue, 32, true, &poolSettingsRecord{
			39, 40, 41, []string{"ssd"}, []string{"zone=a"}, true, time.Minute, time.Second, true,
		}, 45},
		&DeletePool{"p", 45},
		&JoinPool{"p", placement.ProcessHash{33}, "pod", "pod:80", "a", []labelRecord{{"team", "blue"}}, 41, 39, "why"},
		&StopWorker{34},
		&GrantChains{[]Grant{{"c1", 34}}}, &ReleaseChains{34, []WorkerRelease{{"c1", 27, true, 35}}},
		&RevokeChains{[]Ownership{{"c1", 27}}}, &FreeChains{[]Ownership{{"c1", 27}}}, &UseKeys{"p", []Use{{"key", 34}}},
		&SetBrake{"p", time.Minute, 36}, &ResumePools{"lineage"},
		&GrantPrimary{"c1", "n1", 7, "n1:6379", 27, []Seal{{"n2", "n2:6379", 27, 37}}, true, true, true},
		&ChangeMembers{"c1", 27, 38, []Member{{"n3", "n3:6379"}}, []placement.NodeID{"n2"}, []placement.NodeID{"n4"}},
		new(RestoreChain(put)),
		&RecordOutage{"n1", time.Minute, time.Second},
		&ResizeWorker{34, 41, 39}, &SetWorkerCondition{34, placement.WorkerFailing, "why"},
		&SetWorkerEligibility{"p", 34, "pod", placement.Draining}, &EvictWorker{"p", 34},
		&RegrantChains{34, []Ownership{{"c1", 27}}}, &RecordCrash{34, true, true}, &StretchLeases{true},
		&SetAverages{[]placement.ChainID{"c1"}, []int64{1500}, []int64{1200}, 25},
		&PutScores{"probe", time.Minute, rowsRecord{[]string{"c1", "n1"}, [][4]uint32{{1, 2, 3, 42}}}},
		&RenewScores{"probe", time.Minute, []byte{44}}, &ClearScores{"probe"},
		&SetLosses{"p", &lossesRecord{1, []lapseRecord{{34, "pod", 2, 45}}, 3, []string{"pod"}, 46}},
		&SetMajorityZone{new("a")},
	}
}

// sampleBatch returns an entry with every field set.
func sampleBatch(body Body) Batch {
	return Batch{
		Level: 1, Now: 21, Wall: time.UnixMilli(22).UTC(), Term: 23, ConfigAt: 24,
		Ops: []Op{{"actor", "reason", Request{"key", bytes.Repeat([]byte{25}, HashBytes)}, body}},
	}
}

func kindName(b Body) string {
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", b), "*fsm."))
}

// golden compares data with a golden file, or writes the file with -update.
func golden(t *testing.T, name string, data []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", "golden", name+".hex")
	if *update {
		var text strings.Builder
		for chunk := data; len(chunk) > 0; chunk = chunk[min(32, len(chunk)):] {
			fmt.Fprintf(&text, "%x\n", chunk[:min(32, len(chunk))])
		}
		if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := readGolden(t, name)
	if !bytes.Equal(data, want) {
		t.Errorf("%s: the encoding has changed, so existing logs would be read differently:\n got %x\nwant %x", name, data, want)
	}
	return want
}

func readGolden(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "golden", name+".hex"))
	if err != nil {
		t.Fatalf("no golden bytes (go test -run Golden -update writes them): %v", err)
	}
	data, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return data
}

// A log written today must remain readable. The test encodes each kind of operation with
// every field set, compares it with its golden file, and decodes that file.
func TestGoldenOps(t *testing.T) {
	for _, body := range samples() {
		t.Run(kindName(body), func(t *testing.T) {
			if zero := zeroField(reflect.ValueOf(body), kindName(body)); zero != "" {
				t.Fatalf("the sample leaves %s unset, so its bytes are not pinned", zero)
			}
			batch := sampleBatch(body)
			data, err := EncodeBatch(batch)
			if err != nil {
				t.Fatal(err)
			}
			got, err := DecodeBatch(golden(t, "op-"+kindName(body), data))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(batch, got, cmp.Exporter(func(reflect.Type) bool { return true })); diff != "" {
				t.Errorf("decoded golden bytes (-want +got):\n%s", diff)
			}
		})
	}
}

// Operations to which later levels added fields must remain readable, and must be written
// without them at level 1, because servers of that build read them.
func TestGoldenLevel1Ops(t *testing.T) {
	for _, body := range samples() {
		atLevel6(body)
		switch b := body.(type) {
		case *PutChain:
			b.From, b.KeepOwned, b.Spec.Owned = "", false, false
		case *PutChains:
			b.Items[0].From, b.Items[0].KeepOwned, b.Items[0].Spec.Owned = "", false, false
		case *Announce:
			b.Ended = 0
		case *PutConfig:
			b.Config = configRecord(placement.Config(b.Config).AtLevel(1))
		case *DeleteChain:
			b.IfEmpty = false
		case *CommitContent:
			b.Lineage, b.Token = "", 0
		case *Report:
			b.Items[0].Foreign, b.Items[0].Staged, b.Items[0].Successor, b.Items[0].Version = false, false, "", 0
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeBatch(golden(t, "level1-"+kindName(body), data))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(sampleBatch(body), got, cmp.Exporter(func(reflect.Type) bool { return true })); diff != "" {
			t.Errorf("decoded golden bytes (-want +got):\n%s", diff)
		}
	}
}

// The same for the fields that level 15 has added.
func TestGoldenLevel14Ops(t *testing.T) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *GrantPrimary:
			b.Unwritten = false
		case *Announce:
			*b = *b.AtLevel(14)
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level14-"+kindName(body), data)
	}
}

// The same for the fields that level 14 has added.
func TestGoldenLevel13Ops(t *testing.T) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *ReleaseOwners:
			b.Items[0].Ending = ""
		case *Decide:
			b.Decision.ScoredBy = ""
		case *EvictChain:
			b.Decision.ScoredBy = ""
		case *PutConfig:
			b.Config.EvictShare = 0
		case *ApplyPlan:
			b.Config.EvictShare = 0
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level13-"+kindName(body), data)
	}
}

// The same for the fields that level 13 has added.
func TestGoldenLevel12Ops(t *testing.T) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *Decide:
			b.Decision.Relief = false
			b.Decision.ScoredBy = ""
		case *EvictChain:
			b.Decision.Relief = false
			b.Decision.ScoredBy = ""
			b.Arrival = false
		case *PutConfig:
			b.Config.LoadHalfLife = 0
			b.Config.EvictAfter = 0
			b.Config.EvictShare = 0
		case *ApplyPlan:
			b.Config.LoadHalfLife = 0
			b.Config.EvictAfter = 0
			b.Config.EvictShare = 0
		case *Report:
			b.Items[0].Origin = ""
		case *PutPool:
			b.IfGeneration = 0
		case *DeletePool:
			b.IfGeneration = 0
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level12-"+kindName(body), data)
	}
}

// The same for the fields of pools that level 12 has added.
func TestGoldenLevel11PoolOps(t *testing.T) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *PutPool:
			b.Settings = nil
			b.IfGeneration = 0
		case *JoinPool:
			b.Weight, b.ChainsMax, b.NotReady = 0, 0, ""
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level11-"+kindName(body), data)
	}
}

// The same for the fields that level 6 has added.
func TestGoldenLevel5Ops(t *testing.T) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *PutConfig:
			b.Config = configRecord(placement.Config(b.Config).AtLevel(5))
		case *Report:
			withoutKeptData(b)
			b.Items[0].Version = 0
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level5-"+kindName(body), data)
	}
}

// withoutKeptData clears the fields that level 12 has added, and reports whether body has any.
func withoutKeptData(body Body) bool {
	switch b := body.(type) {
	case *PutChain:
		b.KeepOnSilence = false
		b.Spec.OnSilence = ""
	case *PutChains:
		withoutKeptData(&b.Items[0])
	case *Report:
		b.Items[0].Data = ""
		b.Items[0].LeftBehind = false
		b.Items[0].NoSpace = false
		b.Items[0].Origin = ""
	case *GrantPrimary:
		b.Keep = false
		b.Unwritten = false
	case *ChangeMembers:
		b.Checked = nil
	default:
		return false
	}
	return true
}

// Without those fields, operations have the bytes of level 11.
func TestGoldenWithoutKeptData(t *testing.T) {
	for _, body := range samples() {
		if !withoutKeptData(body) {
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level11-"+kindName(body), data)
	}
}

// atLevel6 clears the fields that later levels have added, and reports whether body has any.
func atLevel6(body Body) bool {
	withoutKeptData(body)
	switch b := body.(type) {
	case *PutChain:
		b.KeepUses, b.KeepIsolate, b.Spec.Uses, b.Spec.Isolate, b.Spec.Pool = false, false, nil, "", ""
		b.Spec.Acks = nil
	case *PutChains:
		atLevel6(&b.Items[0])
	case *Announce:
		*b = *b.AtLevel(6)
	case *PutConfig:
		b.Config = configRecord(placement.Config(b.Config).AtLevel(6))
	default:
		return false
	}
	return true
}

// The same for the fields that level 7 has added.
func TestGoldenLevel6Ops(t *testing.T) {
	for _, body := range samples() {
		if !atLevel6(body) {
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level6-"+kindName(body), data)
	}
}

// The same for the field that level 8 has added.
func TestGoldenLevel7Ops(t *testing.T) {
	for _, body := range samples() {
		if b, ok := body.(*Announce); ok {
			data, err := EncodeBatch(sampleBatch(b.AtLevel(7)))
			if err != nil {
				t.Fatal(err)
			}
			golden(t, "level7-announce", data)
		}
	}
}

// The same for the field that level 9 has added.
func TestGoldenLevel8Ops(t *testing.T) { goldenConfigOps(t, 8) }

// The same for the field that level 12 has added.
func TestGoldenLevel11Ops(t *testing.T) { goldenConfigOps(t, 11) }

func goldenConfigOps(t *testing.T, level int) {
	for _, body := range samples() {
		switch b := body.(type) {
		case *PutConfig:
			b.Config = configRecord(placement.Config(b.Config).AtLevel(level))
		case *ApplyPlan:
			b.SetConfig(placement.Config(*b.Config).AtLevel(level))
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, fmt.Sprintf("level%d-%s", level, kindName(body)), data)
	}
}

// The same for the field that level 10 has added.
func TestGoldenLevel9Ops(t *testing.T) {
	for _, body := range samples() {
		withoutKeptData(body)
		switch b := body.(type) {
		case *PutChain:
			b.Spec.Pool, b.Spec.Acks = "", nil
		case *PutChains:
			b.Items[0].Spec.Pool, b.Items[0].Spec.Acks = "", nil
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level9-"+kindName(body), data)
	}
}

// The same for the field that level 11 has added.
func TestGoldenLevel10Ops(t *testing.T) {
	for _, body := range samples() {
		withoutKeptData(body)
		switch b := body.(type) {
		case *PutChain:
			b.Spec.Acks = nil
		case *PutChains:
			b.Items[0].Spec.Acks = nil
		default:
			continue
		}
		data, err := EncodeBatch(sampleBatch(body))
		if err != nil {
			t.Fatal(err)
		}
		golden(t, "level10-"+kindName(body), data)
	}
}

// zeroField returns the path of the first unset field.
func zeroField(v reflect.Value, path string) string {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return path
		}
		return zeroField(v.Elem(), path)
	case reflect.Struct:
		for i := range v.NumField() {
			if zero := zeroField(v.Field(i), path+"."+v.Type().Field(i).Name); zero != "" {
				return zero
			}
		}
		return ""
	case reflect.Slice:
		for i := range v.Len() {
			if zero := zeroField(v.Index(i), path); zero != "" {
				return zero
			}
		}
	}
	if v.IsZero() {
		return path
	}
	return ""
}

// Every operation must have a golden file. The test checks that each kind that can be
// decoded has a sample.
func TestGoldenCoversEveryKind(t *testing.T) {
	have := map[opKind]string{}
	for _, body := range samples() {
		if other, ok := have[body.kind()]; ok {
			t.Errorf("%s and %s share number %d", other, kindName(body), body.kind())
		}
		have[body.kind()] = kindName(body)
	}
	for k := range 256 {
		body := newBody(opKind(k))
		if body == nil {
			if name, ok := have[opKind(k)]; ok {
				t.Errorf("%s, of number %d, cannot be decoded", name, k)
			}
			continue
		}
		if have[opKind(k)] != kindName(body) {
			t.Errorf("number %d decodes to %s, the golden sample is %q", k, kindName(body), have[opKind(k)])
		}
	}
	files, err := filepath.Glob(filepath.Join("testdata", "golden", "op-*.hex"))
	if err != nil || len(files) != len(have) {
		t.Errorf("%d golden files for %d operations (%v)", len(files), len(have), err)
	}
}

// richRig returns a state with every kind of record and flag.
func richRig(t testing.TB, level int) *rig {
	r := newRigAt(t, level, "a", "b", "c", "d", "e")
	r.zone("a", "east")
	r.capable("c", placement.Capabilities{{Key: "cores", Number: 7.5, IsNumber: true}, {Key: "gpu", Text: "a100"}, {Key: "memory_bytes", Number: 1 << 40, IsNumber: true}})
	floor, delay := 0.4, time.Second
	r.chain("kept", placement.Spec{
		Desired: 2, SizeBytes: 10, Floor: &floor, RepairDelay: &delay, Require: []string{"!slow"},
		Labels: placement.Labels{{Key: "team", Value: "blue"}},
	}, "a", "b")
	r.do(r.stored("kept", 1, "a", "b"))
	r.chain("moved", spec(2), "a", "b")
	r.do(r.move(placement.CauseBalance, "moved", "a", "c"))
	r.chain("failing", spec(2), "a")
	r.configure(func(c *placement.Config) { c.QuarantineAfter = 1 })
	r.do(r.assign("failing", "d"))
	r.report("d", false, placement.ReportItem{Chain: "failing", Epoch: r.holder("failing", "d").Epoch, Phase: placement.ReportFailed, Error: "broken pipe"})
	r.chain("gone", spec(1), "c")
	r.do(&DeleteChain{Chain: "gone"})
	r.report("d", true, placement.ReportItem{Chain: "foreign", Epoch: 3, Phase: placement.ReportReady, SHA256: sha(9), SizeBytes: 4})
	r.chain("new", spec(3))
	r.chain("asked", spec(2), "a", "b")
	r.do(&Force{Chain: "asked", From: "a", To: "c"})
	r.do(&SetEligibility{Node: "b", Eligibility: placement.Draining, Deadline: time.Hour})
	r.do(&SetWeight{Node: "c", Weight: 250_000})
	r.do(&SetFreeze{For: time.Hour})
	r.observe("e", placement.NodeSuspect)
	r.observe("d", placement.NodeSuspect)
	r.loses("d")
	for i, body := range []Body{NewPutChain("keyed", spec(9)), &MarkCopiesLost{Node: "nobody"}, &PutChains{Items: []PutChain{{Chain: "ok"}, {Chain: "-x"}}}} {
		r.batch(Batch{Wall: time.UnixMilli(1_900_000_000_000), Ops: []Op{{
			Actor: actor, Reason: "test", Body: body, Request: Request{fmt.Sprintf("key-%d", i), bytes.Repeat([]byte{1}, HashBytes)},
		}}})
	}
	r.start("b", "disk-b", "run-2")
	return r
}

// A snapshot written today must remain readable. The test compares a state with every kind
// of record with its golden file and restores that. The level 1 state also shows that old
// entries keep their meaning.
func TestGoldenSnapshot(t *testing.T) {
	for name, level := range map[string]int{"snapshot": 1, "snapshot-2": 2, "snapshot-3": 3} {
		t.Run(name, func(t *testing.T) {
			r := richRig(t, level)
			if level >= 2 {
				existingData(r)
			}
			if level >= 3 {
				r.do(&StartMaintenance{"e", time.Hour, []placement.NodeID{"a", "b", "c"}})
			}
			data := golden(t, name, r.bytes())
			back := New()
			if err := back.Restore(bytes.NewReader(data)); err != nil {
				t.Fatal(err)
			}
			if got := viewBytes(t, back.View()); !bytes.Equal(got, data) {
				t.Errorf("a restored snapshot has other bytes:\n got %x\nwant %x", got, data)
			}
			v := back.View()
			if v.Freeze == nil || v.RepairPause == nil || len(v.Forced) == 0 || v.OrphanCount() == 0 || v.TombstoneCount() == 0 || v.RequestCount() != 3 {
				t.Errorf("the golden state lacks some kind of record: freeze %v, pause %v, forced %d, orphans %d, tombstones %d, requests %d",
					v.Freeze, v.RepairPause, len(v.Forced), v.OrphanCount(), v.TombstoneCount(), v.RequestCount())
			}
			if diff := cmp.Diff(chainsOf(r.m.View()), chainsOf(v), cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("restored chains (-was +is):\n%s", diff)
			}
		})
	}
}

// existingData adds the state that only level 2 has.
func existingData(r *rig) {
	r.report("a", true, placement.ReportItem{Chain: "old", Phase: placement.ReportReady, SHA256: sha(7), SizeBytes: 8}, placement.ReportItem{Chain: "new", Phase: placement.ReportReady, SHA256: sha(6)})
	r.report("c", true, placement.ReportItem{Chain: "kept", Epoch: 3, Phase: placement.ReportReady, Foreign: true})
	r.do(NewPutChain("old", spec(1)))
	r.observe("a", placement.NodeSuspect)
	r.observe("b", placement.NodeSuspect)
	r.do(&AwaitContent{"kept"})
	r.report("c", false, placement.ReportItem{Chain: "moved", Epoch: r.holder("moved", "c").Epoch, Phase: placement.ReportFailed, Error: "no"})
}

func chainsOf(v *View) map[placement.ChainID]placement.Chain {
	chains := map[placement.ChainID]placement.Chain{}
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		chains[id] = *c
		return true
	})
	return chains
}
