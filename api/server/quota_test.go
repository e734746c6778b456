package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// The quota is set in any of its forms, and a configuration without the key leaves it as it is.
func TestQuotaSetting(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	for value, want := range map[string]api.Quota{
		`"1.5 GiB"`: "1536MiB", `"200MB"`: "200MB", `"123457"`: "123457B", `"OFF"`: "off", `"warn"`: "warn", `null`: "auto",
	} {
		set := into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"state_quota":`+value+`}`), http.StatusOK)
		put := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", `{"moves_max":70}`), http.StatusOK)
		again := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", fmt.Sprintf(`{"state_quota":%q}`, want)), http.StatusOK)
		if set.StateQuota != want || put.StateQuota != want || again.StateQuota != want {
			t.Errorf("%s: %s, after a PUT %s and %s, want %s", value, set.StateQuota, put.StateQuota, again.StateQuota, want)
		}
	}
	for _, value := range []string{`0`, `-1`, `512`, `"much"`, `true`} {
		refusedWith(t, ask(t, s, http.MethodPatch, "/v1/config", `{"state_quota":`+value+`}`), api.Invalid, "state_quota")
	}
}

// The status warns before the first refusal, and refusals say what to do.
func TestQuotaWarnsThenRefuses(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"state_quota":"12100"}`), http.StatusOK)
	for i, want := range []string{8: "quota-near", 9: "quota-reached"} {
		into[api.Chain](t, ask(t, s, http.MethodPut, fmt.Sprint("/v1/chains/c", i), `{"spec":{}}`), http.StatusCreated)
		status, got := into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK), ""
		if k := slices.IndexFunc(status.Findings, func(f api.Finding) bool { return strings.HasPrefix(f.Kind, "quota") }); k >= 0 {
			got = status.Findings[k].Kind
		}
		if got != want {
			t.Errorf("with %d chains and %+v, the finding is %q", i+1, status.State, got)
		}
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/d", `{}`), api.QuotaExceeded, "")
	r := into[api.BatchResults](t, ask(t, s, http.MethodPost, "/v1/chains:batch", `{"chains":[{"id":"d"},{"id":"c0"}]}`), http.StatusOK).Results
	if api.Code(r[0].Code) != api.QuotaExceeded || !strings.Contains(string(r[0].Detail), "config set state_quota") || r[1].Code != "" {
		t.Errorf("the batch has the results %+v", r)
	}
}
