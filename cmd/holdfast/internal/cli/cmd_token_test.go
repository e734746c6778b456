package cli

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/agent/authfile"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// The output of two "token new" must form a valid file. Errors must name the flag.
func TestTokenNew(t *testing.T) {
	first := execute(t, nil, "", "token", "new", "--name", "on", "--role", "operate")
	second := execute(t, nil, "", "token", "new", "--name", "x")
	third := execute(t, nil, "", "token", "new", "--name", "w", "--role", "worker", "--pool", "1e3")
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	if err := os.WriteFile(path, []byte(first.out+second.out+third.out), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := authfile.Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatalf("%v in\n%s%s", err, first.out, second.out)
	}
	for _, c := range []struct {
		r    ran
		name string
		role api.Role
		pool string
	}{{first, "on", api.RoleOperate, ""}, {second, "x", api.RoleRead, ""}, {third, "w", api.RoleWorker, "1e3"}} {
		_, token, _ := strings.Cut(strings.TrimSpace(c.r.err), "HOLDFAST_TOKEN=")
		if got, ok := f.Authenticate(token); !ok || got.Name != c.name || got.Role != c.role || string(got.Pool) != c.pool || strings.Contains(c.r.out, token) {
			t.Errorf("%q is %+v's; output:\n%s", token, got, c.r.out)
		}
	}
	for flag, args := range map[string][]string{
		"--name": {"token", "new"},
		"--pool": {"token", "new", "--name", "x", "--role", "worker"},
		"--role": {"token", "new", "--name", "x", "--role", "root"},
	} {
		if r := execute(t, nil, "", args...); r.code != kit.ExitUsage || !strings.Contains(r.err, flag) {
			t.Errorf("%v: exit %d, %s", args, r.code, r.err)
		}
	}
}
