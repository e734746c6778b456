package server

import (
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newContinuing is like newReplicated, with three copies, one ack and on_silence continue.
func newContinuing(t *testing.T) *replicated {
	f := newReplicated(t, 3, 1)
	f.must(&fsm.RaiseLevel{Level: placement.ContinuingLevel})
	into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/db", `{"spec":{"on_silence":"continue"}}`), http.StatusOK)
	return f
}

// A client that does not know on_silence must not clear it.
func TestOnSilenceStays(t *testing.T) {
	f := newContinuing(t)
	for _, c := range []struct{ body, want string }{
		{`{"spec":{"labels":{"a":"b"}}}`, api.OnSilenceContinue},
		{`{"spec":{"on_silence":"stop"}}`, ""},
	} {
		got := into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/db", c.body), http.StatusOK).Spec.OnSilence
		if string(got) != c.want {
			t.Errorf("after %s, on_silence is %q", c.body, got)
		}
	}
}

// R11: while a primary and a replica are unheard, a forced grant needs the statement that they are off.
func TestForcedGrantNeedsMachinesOff(t *testing.T) {
	const path = "/v1/chains/db/grant"
	f := newContinuing(t)
	f.kill("m2")
	f.kill("m1")
	f.vacate()
	f.refuses(ask(t, f, "POST", path, ""), api.SealsMissing, "may still serve among m1, m2")
	forced := ask(t, f, "POST", path, `{"allow_data_loss":true,"reason":"fire"}`)
	f.refuses(forced, api.IneligibleTarget, "m1, m2", "--machines-off")
	stated := ask(t, f, "POST", path, `{"allow_data_loss":true,"machines_off":true,"reason":"fire"}`)
	into[api.Chain](t, stated, http.StatusOK)
}

// R11: a deletion and a node's removal name the machines that may still serve, if there are enough for that.
func TestRemovalsNameMachines(t *testing.T) {
	for _, path := range []string{"/v1/chains/db", "/v1/nodes/m2"} {
		for _, cutOff := range []bool{false, true} {
			f := newContinuing(t)
			f.kill("m2")
			if cutOff {
				f.kill("m1")
			}
			body := `{"reason":"fire"}`
			if path == "/v1/nodes/m2" {
				body = `{"allow_data_loss":true,"reason":"fire"}`
			}
			warning := into[api.Done](t, ask(t, f, "DELETE", path, body), http.StatusOK).Warning
			if cutOff {
				f.says(warning, "m1, m2 may still serve chain db")
			} else if warning != "" {
				t.Errorf("DELETE %s warns although the primary is heard: %s", path, warning)
			}
		}
	}
}

// A forecast without a quorum must count a chain as served while it has its primary and enough replicas.
func TestForecastWithoutQuorum(t *testing.T) {
	for lose, stops := range map[string]bool{`"m3"`: false, `"m2","m3"`: true, `"m1"`: true} {
		p := askPlan(t, newContinuing(t).Server, `{"lose":["n2","n3",`+lose+`]}`)
		if got := p.Service.Databases.First; (len(got) > 0) != stops {
			t.Errorf("without %s: %+v", lose, got)
		}
	}
}
