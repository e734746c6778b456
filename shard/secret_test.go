package shard_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/shard"
)

func post(set *shard.Set, body string) int {
	w := httptest.NewRecorder()
	set.ServeHTTP(w, httptest.NewRequest(http.MethodPost, shard.Path, strings.NewReader(body)))
	return w.Code
}

// A secret is introduced and replaced node by node, and every copy keeps following. A wrong one is named.
func TestSecrets(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		give := func(node int, secrets ...string) {
			f.Stop(node)
			f.on[node].secrets = secrets
			f.Restart(node)
			f.Advance(10 * time.Second)
		}
		for _, secrets := range [][]string{{"a", ""}, {"a", "b\n"}, {"b\n", "a"}, {"b\n"}} {
			for node := 1; node <= 3; node++ {
				give(node, secrets...)
				f.wantWhole(node, 1)
			}
		}
		if code := post(f.on[3].set.Load(), "{}"); code != http.StatusForbidden {
			t.Errorf("a request without a secret gets %d", code)
		}
		give(1, "a")
		f.wantFinding("none of this node's secrets")
	})
}

// A variable that is not set must not leave the shards open.
func TestEmptySecret(t *testing.T) {
	cfg := shard.Config{Node: "a", Dir: t.TempDir(), Address: "a:80", Open: new(machine).open, Secrets: []string{""}}
	if _, err := shard.New(cfg); err == nil {
		t.Error("an empty secret is accepted")
	}
}

// A request cannot confirm writes that the primary has yet to make.
func TestOffsetBeyondThePrimary(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.seal()
		code := post(a.Set, `{"chain":"x","id":"1","node":"b","leads":5,"token":5,"offset":2}`)
		if err := a.write("u", 0); code != http.StatusConflict || !errors.Is(err, shard.ErrUnconfirmed) {
			t.Errorf("the request gets %d, and the next write: %v", code, err)
		}
	})
}
