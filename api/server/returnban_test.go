package server

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The length of the return ban can be set, and survives the PUT of a program that does not know it.
func TestReturnBanSetting(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	for _, c := range [][2]string{{"0", "0"}, {"10", "10"}, {"100", "100"}, {"null", "10"}} {
		ask(t, s, http.MethodPatch, "/v1/config", `{"return_ban_cooldowns":`+c[0]+`}`)
		put := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", `{"moves_max":70}`), http.StatusOK)
		if put.ReturnBanCooldowns.String() != c[1] {
			t.Errorf("%s became %s, want %s", c[0], put.ReturnBanCooldowns, c[1])
		}
	}
	for _, value := range []string{`-1`, `101`, `1.5`, `"5m"`, `true`} {
		w := ask(t, s, http.MethodPatch, "/v1/config", `{"return_ban_cooldowns":`+value+`}`)
		refusedWith(t, w, api.Invalid, "return_ban_cooldowns")
	}
}

// Below its feature level, the setting is refused, and its default does not get into the log.
func TestReturnBanNeedsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: placement.ReturnBanLevel - 1})
		_, s := b.serve("n1")
		w := ask(t, s, http.MethodPatch, "/v1/config", `{"return_ban_cooldowns":0}`)
		if !strings.Contains(w.Body.String(), "requires feature level 12") {
			t.Errorf("the answer is %s", w.Body)
		}
		into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"return_ban_cooldowns":10}`), http.StatusOK)
		batch, err := fsm.DecodeBatch(b.last)
		if err != nil {
			t.Fatal(err)
		}
		if got := batch.Ops[0].Body.(*fsm.PutConfig).Config.ReturnBanCooldowns; got != 0 {
			t.Errorf("the log has %d", got)
		}
	})
}
