package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// batches answers chains:batch like a cluster that has some of the chains. It refuses ids
// that begin with x, and can fail from a given request on.
type batches struct {
	mu     sync.Mutex
	has    map[string]bool
	sizes  []int
	keys   []string
	failAt int // the first request that is answered 503, from 1; 0 = none
	specs  map[string]map[string]any
}

func (b *batches) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var in struct {
		Chains []struct {
			ID   string         `json:"id"`
			Spec map[string]any `json:"spec"`
		} `json:"chains"`
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(body, &in)
	}
	if err != nil || r.Method+" "+r.URL.Path != "POST /v1/chains:batch" || r.Header.Get("If-None-Match") != "*" {
		http.Error(w, fmt.Sprint(err, r.Method, r.URL, r.Header), http.StatusTeapot)
		return
	}
	b.sizes, b.keys = append(b.sizes, len(in.Chains)), append(b.keys, r.Header.Get(api.HeaderIdempotencyKey))
	if b.failAt > 0 && len(b.sizes) >= b.failAt {
		p := api.NewProblem(api.NoLeader, "no leader")
		w.Header().Set("Content-Type", api.ProblemType)
		w.WriteHeader(p.Status)
		_ = json.NewEncoder(w).Encode(p)
		return
	}
	out := api.BatchResults{Results: []api.BatchResult{}}
	for _, c := range in.Chains {
		r := api.BatchResult{ID: c.ID}
		switch {
		case strings.HasPrefix(c.ID, "odd"):
			r.Code, r.Detail = api.NullString(api.CopiesDiffer), differing
		case b.has[c.ID]:
			r.Code = api.NullString(api.Exists)
		case strings.HasPrefix(c.ID, "x"):
			r.Code, r.Detail = api.NullString(api.Invalid), "not here"
		default:
			b.has[c.ID] = true
			b.specs[c.ID] = c.Spec
		}
		out.Results = append(out.Results, r)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(out)
}

// Each line of a file must become a chain, once, in requests of limited size. Existing and
// refused chains are counted, and nothing is sent if a line is invalid.
func TestBulk(t *testing.T) {
	ids := func(n int) string {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, "c%d\n", i)
		}
		return text.String()
	}
	for _, test := range []struct {
		name, file     string
		failAt         int
		code           int
		sizes          []int
		stdout, stderr string // what must be said
	}{
		{"ids", ids(3), 0, kit.ExitDone, []int{3}, "created   3 ", ""},
		{
			"many", ids(2*clustercmd.BulkChains + 1), 0, kit.ExitDone,
			[]int{1, clustercmd.BulkChains, clustercmd.BulkChains},
			"created  2001 ", "",
		},
		{"nothing", "\n# nobody\n", 0, kit.ExitDone, nil, "created   0 ", ""},
		{"again", "old\nc1\n", 0, kit.ExitDone, []int{2}, "existing   1   left as they are", ""},
		{
			"refused", "a\nx1\nx2\nx3\nx4", 0, kit.ExitRefused,
			[]int{5},
			"refused   4   invalid: x1, x2, x3, … (not here)", "4 of 5 chains were refused",
		},
		{
			"copies differ", "odd-1\nodd-2\n", 0, kit.ExitRefused,
			[]int{2},
			`refused 2 copies-differ: odd-1, odd-2 Nodes have different data for them. ` +
				`To see where: holdfast chain adopt --dry-run ` +
				`In the file, say which node is right: {"id":"CHAIN","from":"NODE"}`, "2 of 2 chains were refused",
		},
		{
			"table", "Tenants;\r\nID;Copies\r\na;2,0\r\n", 0, kit.ExitDone,
			[]int{1},
			"created   1 ", `Warning: line 1: "Tenants" is taken for a title`,
		},
		{
			"syntax", ids(clustercmd.BulkChains+1) + `{"id":"c","spce":{}}`, 0, kit.ExitUsage,
			nil, "", `line 1002: unknown field "spce"`,
		},
		{
			"range", "id,desired\na,2\nb,12\n", 0, kit.ExitUsage, nil, "",
			"line 3: desired: 12 is not within 1..9; no chain was created",
		},
		{"condition", "id,require\na,zone == a\nb,cores>many\n", 0, kit.ExitUsage, nil, "", "line 3: require: "},
		{"unavailable", ids(9 * clustercmd.BulkChains), 1, kit.ExitFailed, nil, "created   ", "some chains were not created"},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := &batches{has: map[string]bool{"old": true}, specs: map[string]map[string]any{}, failAt: test.failAt}
			server := httptest.NewServer(b)
			defer server.Close()
			file := filepath.Join(t.TempDir(), "chains")
			if err := os.WriteFile(file, []byte(test.file), 0o600); err != nil {
				t.Fatal(err)
			}
			got := execute(t, []string{"HOLDFAST_ADDR=" + server.URL}, "", "chain", "create", "--file", file, "--timeout", "0s")
			if got.code != test.code || !strings.Contains(squeeze(got.out), squeeze(test.stdout)) || !strings.Contains(got.err, test.stderr) {
				t.Errorf("exit %d, want %d with %q and %q\n%s%s", got.code, test.code, test.stdout, test.stderr, got.out, got.err)
			}
			if test.code == kit.ExitRefused {
				clitest.Fits(t, got.out+got.err)
			}
			if slices.Sort(b.sizes); test.failAt == 0 && !slices.Equal(b.sizes, test.sizes) {
				t.Errorf("requests of %v chains, want %v", b.sizes, test.sizes)
			}
			if test.failAt != 0 && len(b.sizes) >= test.failAt+clustercmd.BulkParallel {
				t.Errorf("%d requests although number %d failed", len(b.sizes), test.failAt)
			}
			slices.Sort(b.keys)
			if len(slices.Compact(b.keys)) != len(b.sizes) || slices.Contains(b.keys, "") {
				t.Errorf("idempotency keys %q, want one of its own for each of %d requests", b.keys, len(b.sizes))
			}
		})
	}
}

func squeeze(text string) string { return strings.Join(strings.Fields(text), " ") }

// Flags must apply to lines without the setting, and labels of one line not to others.
func TestBulkSpecs(t *testing.T) {
	b := &batches{has: map[string]bool{}, specs: map[string]map[string]any{}}
	server := httptest.NewServer(b)
	defer server.Close()
	in := "{\"id\":\"a\",\"spec\":{\"desired\":1,\"labels\":{\"team\":\"x\"}}}\nb\n{\"id\":\"x\",\"spec\":{\"require\":[\"zone=c\"]}}\n"
	got := execute(t, []string{"HOLDFAST_ADDR=" + server.URL}, in, "chain", "create", "--file", "-", "--desired", "2", "--label", "team=y", "--require", "disk=ssd", "-o", "json")
	want := map[string]map[string]any{
		"a": {"desired": 1.0, "labels": map[string]any{"team": "x"}, "require": []any{"disk=ssd"}},
		"b": {"desired": 2.0, "labels": map[string]any{"team": "y"}, "require": []any{"disk=ssd"}},
	}
	if diff := cmp.Diff(want, b.specs); diff != "" {
		t.Errorf("-want +sent\n%s", diff)
	}
	var summary clustercmd.BulkSummary
	if err := json.Unmarshal([]byte(got.out), &summary); err != nil || got.code != kit.ExitRefused {
		t.Fatalf("exit %d: %v: %s%s", got.code, err, got.out, got.err)
	}
	summary.Seconds = 0
	refused := []*clustercmd.BulkFault{{Code: "invalid", Count: 1, IDs: []string{"x"}, Detail: "not here"}}
	if diff := cmp.Diff(clustercmd.BulkSummary{Created: 2, Refused: refused}, summary); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
