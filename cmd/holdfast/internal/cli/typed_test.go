package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// Text that is not UTF-8 is refused before any request, except in a path.
func TestOtherEncodings(t *testing.T) {
	c := newCluster(t, nil)
	for line, want := range map[string]string{
		"chain create a --label k=m\xfcller":   "--label",
		"chain update a --require k=m\xfcller": "--require",
		"freeze --reason m\xfcller":            "--reason",
		"config set a=1 b=\xfc":                "KEY=VALUE",
		"agent --label k=m\xfcller":            "--label",
		"agent":                                "HOLDFAST_ZONE",
	} {
		environ := c.environ()
		if line == "agent" {
			environ = append(environ, "HOLDFAST_ZONE=\xfc")
		}
		execute(t, environ, "", strings.Fields(line)...).mustLog(t, 2, want+" is not UTF-8")
	}
	if len(c.asked) > 0 {
		t.Errorf("sent %q", c.asked)
	}
	for _, line := range []string{"chain create --file m\xfcller", "snapshot inspect m\xfcller"} {
		if r := execute(t, c.environ(), "", strings.Fields(line)...); !strings.Contains(r.err, "open m") {
			t.Errorf("%q: %s", line, r.err)
		}
	}
}

// Other spellings of a value reach the server in the one that it knows.
func TestSpellingsAsSent(t *testing.T) {
	for line, want := range map[string]string{
		"chain create p --label a=1,b=2":    `{"a":"1","b":"2"}`,
		"config set score-floor=0.4":        `{"score_floor":0.4}`,
		"config reset Score-Floor":          `{"score_floor":null}`,
		"config set move-bandwidth=100MB/s": `{"move_bandwidth":100000000}`,
		"chain show a --at -3s":             "at=3s",
	} {
		c := newCluster(t, nil)
		if execute(t, c.environ(), "", strings.Fields(line)...); !strings.Contains(strings.Join(c.asked, "\n"), want) {
			t.Errorf("%s: sent %q, want %s", line, c.asked, want)
		}
	}
	for _, rate := range []string{"100Mb/s", "100Mbit/s", "1 Gbps"} {
		execute(t, newCluster(t, nil).environ(), "", "config", "set", "move_bandwidth="+rate).mustLog(t, 2, "looks like bits")
	}
}

func TestVariablesInPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"$HOME/c", "${HOME}/c", `%USERPROFILE%\c`, "data/$USER/c"} {
		startAgent(t, "bootstrap-expect: 1\ncontent-dir: '"+path+"'").mustLog(t, 2, "is not expanded")
	}
	if files, _ := os.ReadDir("."); len(files) != 1 {
		t.Errorf("want only the settings, got %v", files)
	}
}

// The client does not send a spec that would arrive garbled.
func TestClientRefusesOtherEncodings(t *testing.T) {
	server := newCluster(t, nil)
	c, err := client.New([]string{server.URL})
	if err != nil {
		t.Fatal(err)
	}
	_, one := c.PutChain(t.Context(), "a", api.Spec{Labels: map[string]string{"k": "m\xfcller"}})
	_, many := c.PutChains(t.Context(), []api.BatchItem{{ID: "a", Spec: api.Spec{Require: []string{"k=m\xfcller"}}}})
	if got := fmt.Sprint(one, many); strings.Count(got, "is not UTF-8") != 2 || len(server.asked) > 0 {
		t.Errorf("got %s, sent %q", got, server.asked)
	}
}
