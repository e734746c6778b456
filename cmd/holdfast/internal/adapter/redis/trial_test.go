//go:build e2e && linux

package redis

import (
	"strings"
	"testing"
)

// A file that Redis reads without a complaint is refused if no server could serve with it, and only then.
func TestSettingsAreTried(t *testing.T) {
	t.Parallel()
	needRedis(t)
	n := &node{t: t, name: "a", root: t.TempDir()}
	for settings, want := range map[string]string{
		"maxmemory 100": "it is in bytes",
		"maxclients 1":  "no connection for a client",
		"maxmemory 100kb\nmaxmemory-policy allkeys-lru": "exceeds maxmemory",
		"client-output-buffer-limit normal 1 1 0":       "no room for an answer",
		"tls-cluster yes": "TLS",
	} {
		_, err := n.tryOpen(settings, nil)
		if err == nil || !strings.Contains(strings.ToUpper(err.Error()), strings.ToUpper(want)) {
			t.Errorf("%q: got %v, want an error with %q", settings, err, want)
		}
	}
	harmless := "maxmemory 100\nmaxmemory 4mb\nmaxclients 1\nmaxclients 2\nloglevel warning\n" +
		"repl-diskless-sync-delay 60\nuser default off " + clientRules + " -@write"
	if _, err := n.tryOpen(harmless, nil); err != nil {
		t.Error(err)
	}
}
