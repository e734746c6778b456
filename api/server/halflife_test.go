package server

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// The half-life can be set, and survives the PUT of a program that does not know it.
func TestLoadHalfLifeSetting(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	for value, want := range map[string]api.HalfLife{`"0"`: "0s", `"2 h"`: "2h0m0s", `null`: "40m0s"} {
		ask(t, s, http.MethodPatch, "/v1/config", `{"load_half_life":"1m"}`)
		ask(t, s, http.MethodPatch, "/v1/config", `{"load_half_life":`+value+`}`)
		put := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", `{"moves_max":70}`), http.StatusOK)
		if put.LoadHalfLife != want {
			t.Errorf("%s became %s, want %s", value, put.LoadHalfLife, want)
		}
	}
	for _, value := range []string{`"-1s"`, `"-1ns"`, `""`, `5`, `"soon"`, `"9999999h"`} {
		w := ask(t, s, http.MethodPatch, "/v1/config", `{"load_half_life":`+value+`}`)
		refusedWith(t, w, api.Invalid, "load_half_life")
	}
}

// Below its feature level, the setting is refused, and its default does not get into the log.
func TestLoadHalfLifeNeedsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: feature.Steady - 1})
		_, s := b.serve("n1")
		w := ask(t, s, http.MethodPatch, "/v1/config", `{"load_half_life":"1h"}`)
		if !strings.Contains(w.Body.String(), "requires feature level 13") {
			t.Errorf("the answer is %s", w.Body)
		}
		into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"load_half_life":null}`), http.StatusOK)
		batch, err := fsm.DecodeBatch(b.last)
		if err != nil {
			t.Fatal(err)
		}
		if got := batch.Ops[0].Body.(*fsm.PutConfig).Config.LoadHalfLife; got != 0 {
			t.Errorf("the log has %d", got)
		}
	})
}
