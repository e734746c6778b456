package redis

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
)

func parse(t *testing.T, text string) (settings, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return readSettings(path)
}

// A setting that would break the proof is refused with its line, however it is spelled.
func TestRefusedSettings(t *testing.T) {
	for line, want := range map[string]string{
		"appendonly yes":              "appendonly must be no",
		"  AppendOnly\t\"yes\"\r":     "appendonly must be no",
		`"appendonly" yes`:            "not the name of a setting",
		"slave-ignore-maxmemory no":   "replica-ignore-maxmemory must be yes",
		"min-slaves-to-write 1":       "min-replicas-to-write must be 0",
		"repl-diskless-load disabled": "must be swapdb",
		"slaveof 127.0.0.1 1":         "replicaof cannot be set",
		"appendonly no # x":           "a comment must be on a line of its own",
		`save "" #x`:                  "a comment must be on a line of its own",
		"include other.conf":          "include cannot be set",
		"requirepass x":               "set REDIS_PASSWORD",
		"maxclients many":             "must be a positive number",
		"user":                        "the only user can be default",
		"user app on >x +@all":        "the only user can be default",
		"user default on nopass":      "this line must be",

		"dual-channel-replication-enabled yes":            "must be no",
		"user default off " + clientRules + " +config":    "this line must be",
		"user default off " + clientRules + " (+@all ~*)": "this line must be",
	} {
		_, err := parse(t, "# a comment\n\n"+line+"\n")
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "redis.conf:3: ") {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

// A file is read as editors save it, and a # in a value begins no comment.
func TestSettingsText(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeffhz 5\r\n":                   "hz 5",
		"# tuning\rhz 5\r":                 "hz 5",
		"\xff\xfeh\x00z\x00 \x005\x00":     "hz 5",
		`proc-title-template "{title} #1"`: `proc-title-template "{title} #1"`,
	} {
		s, err := parse(t, text)
		if err != nil || len(s.lines) != 1 || s.lines[0] != want {
			t.Errorf("%q: got %q and %v", text, s.lines, err)
		}
	}
}

// The settings file of release 0.2.0 is accepted. Its lines replace the defaults, since those of save add up.
func TestReleasedSettings(t *testing.T) {
	s, err := readSettings("testdata/redis-0.2.0.conf")
	if err != nil {
		t.Fatal(err)
	}
	text := "\n" + s.text()
	for _, part := range []string{"\nsave ", "\nsave \"\"\n", "\nuser ", "\nbusy-reply-threshold "} {
		if got := strings.Count(text, part); got != 1 {
			t.Errorf("%q occurs %d times, want once, in:%s", part, got, text)
		}
	}
}

// Logins and tokens are those of the adapter of release 0.2.0, so that both can run copies of one tenant.
func TestReleasedNames(t *testing.T) {
	user := replicaUser(holder.Step{Replica: holder.Replica{ID: "a-1"}, Token: 5}, "m2")
	const want = "e08c05075e3bec5035c1ba574f8957c4cee696e338d76447b7fcecf1e5b1dba7"
	if password := adapter.Password("secret", user); user != "m2/a-1/5" || password != want {
		t.Errorf("the login is %s with %s", user, password)
	}
	if code := writeToken(57)[3]; code != "#!lua name=holdfast\nredis.register_function('token_57', function() end)" {
		t.Errorf("the token is written as %q", code)
	}
}

// An address that others can reach needs both secrets, and a missing program is named.
func TestOpenRefuses(t *testing.T) {
	for _, test := range []struct {
		host, want string
		variables  map[string]string
	}{
		{"192.0.2.1", "set REDIS_PASSWORD and REDIS_SECRET", map[string]string{"REDIS_PASSWORD": "p"}},
		{"2001:db8::1", "set REDIS_PASSWORD and REDIS_SECRET", map[string]string{"REDIS_SECRET": "s"}},
		{"127.0.0.1", "without REDIS_PASSWORD", map[string]string{"REDIS_PASSWORD_FALLBACK": "p"}},
		{"127.0.0.1", "apt install redis-server", map[string]string{"REDIS_SERVER": t.TempDir() + "/none"}},
	} {
		lookUp := func(name string) (string, bool) { return test.variables[name], true }
		_, err := Open(adapter.Config{Dir: t.TempDir(), Host: test.host, Env: lookUp})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s with %v: got %v, want %q", test.host, test.variables, err, test.want)
		}
	}
}

// Only a thread that computes is busy.
func TestWorksSince(t *testing.T) {
	before := activity{state: "S", times: "1 1"}
	for now, want := range map[activity]bool{
		{"R", "1 1"}: true, // it may be waiting for a CPU
		{"S", "2 1"}: true,
		{"S", "1 1"}: false,
		{"D", "1 1"}: false,
		{"T", "2 1"}: false,
		{}:           false,
	} {
		if got := now.worksSince(before); got != want {
			t.Errorf("%+v: got %t", now, got)
		}
	}
}
