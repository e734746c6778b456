//go:build e2e

package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// operator follows recipes on a cluster of three, in a directory of the test.
type operator struct {
	tour
	home string // where the cluster was set up; it has the certificates in tls, and what kubectl was given
}

func newOperator(t *testing.T) operator {
	m := prepare(t, t.TempDir(), 3)
	return operator{tour{m, m.plainEnv()}, m.dir}
}

// plainEnv returns the variables of a shell that has no credentials.
func (m *machines) plainEnv() []string {
	return []string{"PATH=" + filepath.Dir(m.bin) + ":" + os.Getenv("PATH") + ":/usr/sbin", "no_proxy=*"}
}

// in returns the operator of a subtest, with a directory of its own.
func (o operator) in(t *testing.T) operator {
	m := *o.machines
	m.t = t
	m.dir = t.TempDir()
	o.machines = &m
	return o
}

// with returns an operator with further variables.
func (o operator) with(env ...string) operator {
	o.env = slices.Concat(o.env, env)
	return o
}

// as returns an operator whose shell is set up for a role, as the manual says.
func (o operator) as(role api.Role) operator {
	exports := strings.Replace(o.local(clientsRecipe.read(o.t)), "=TOKEN", "="+o.tls.tokens[role], 1)
	return o.with(strings.Fields(o.do("cd " + o.home + "\n" + exports + "env | grep -E '^(HOLDFAST|CURL)_'"))...)
}

func (o operator) try(test recipeTest) {
	var texts []string
	for _, s := range test.sources {
		texts = append(texts, o.local(s.read(o.t)))
	}
	test.run(o.as(test.role), texts)
}

// local replaces the manual's addresses of the API, and its CA, by those of the cluster.
func (o operator) local(text string) string {
	return strings.NewReplacer("127.0.0.1:7401", o.http(1), "10.0.0.1:7401", o.http(1), "10.0.0.2:7401", o.http(2),
		"10.0.0.3:7401", o.http(3), "/etc/holdfast/ca.pem", o.home+"/tls/ca.pem").Replace(text)
}

// replaced replaces a pattern that a recipe must have. So no program gets an address that is not of the test.
func (o operator) replaced(text, pattern, by string) string {
	o.t.Helper()
	old := regexp.MustCompile(pattern)
	if !old.MatchString(text) {
		o.t.Fatalf("no %s in:\n%s", pattern, text)
	}
	return old.ReplaceAllString(text, by)
}

func (o operator) check(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// write writes a file in the operator's directory, and returns its path.
func (o operator) write(name, text string) string {
	o.t.Helper()
	path := filepath.Join(o.dir, name)
	o.check(os.MkdirAll(filepath.Dir(path), 0o700))
	o.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// do runs a script once, and returns its output. Each of its commands must succeed.
func (o operator) do(script string) string {
	o.t.Helper()
	out, err := o.shell("set -e\n" + script).CombinedOutput()
	if err != nil {
		o.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// succeeds repeats a command until it succeeds.
func (o operator) succeeds(line string) { o.until(line, regexp.MustCompile("")) }

// fails runs a script that must fail, and say why.
func (o operator) fails(script, why string) {
	o.t.Helper()
	out, err := o.shell(script).CombinedOutput()
	if err == nil || !strings.Contains(string(out), why) {
		o.t.Fatalf("%s: want a failure with %q, got %v\n%s", script, why, err, out)
	}
}

// serve runs a program until the test ends, and kills it then.
func (o operator) serve(line string) {
	procs.Start(o.t, procs.Spec{Cmd: o.shell("exec " + line)})
}

// newToken adds a token to a file of the servers, and returns it.
func (o operator) newToken(file, flags string) string {
	_, token, _ := strings.Cut(o.do("holdfast token new "+flags+" >>"+file), "HOLDFAST_TOKEN=")
	return strings.TrimSpace(token)
}

// trustCluster makes the clients of the harness use TLS, with the CA in the directory tls.
func (o operator) trustCluster(tokens map[api.Role]string) {
	o.tls = &security{tokens: tokens, roots: x509.NewCertPool()}
	o.trust(filepath.Join(o.home, "tls"))
}

func (o operator) ownerProgram() string {
	needPython(o.t)
	program, err := filepath.Abs(ownerExample)
	o.check(err)
	return "exec python3 " + program
}

// typeIn types the commands of transcripts, until each prints what is shown.
func (o operator) typeIn(texts []string) {
	for _, command := range shownCommands(strings.Join(texts, "")) {
		o.until(command.line, shownPattern(command.output))
	}
}

func (o operator) joinPool(texts []string) {
	o.as(api.RoleOperate).do("holdfast pool create jobs --slots 1 --timeout 1m")
	o.background("holdfast run --pool jobs -- sleep 86400")
	o.typeIn(texts)
}

// pollOwnership polls without a chain, because a program that owns one must not pause between its polls.
func (o operator) pollOwnership(texts []string) {
	idle := o.replaced(texts[0], `"owned":\[.*\]`, `"owned":[]`)
	o.with("HOLDFAST_NODE_ID=n3", "HOLDFAST_ADDR=https://"+o.http(3)).typeIn([]string{idle})
}

// fetchOpenAPI leaves the generators to TestGeneratedClient.
func (o operator) fetchOpenAPI(texts []string) {
	o.do(shownCommands(texts[0])[0].line)
	o.do("jq -e .paths openapi.json")
}

// saveStacks: the runbook's command saves the stack traces of a node.
func (o operator) saveStacks(texts []string) {
	o.do(texts[0] + "grep -q '^goroutine ' stacks.txt")
}

// checkStatus: the check for critical findings does not take a refusal for a healthy cluster.
func (o operator) checkStatus(texts []string) {
	o.succeeds(texts[0])
	o.with("HOLDFAST_TOKEN=revoked").fails(texts[0], "unauthorized")
	query, _, _ := strings.Cut(texts[1], "\n")
	o.until(query, regexp.MustCompile(`quota`))
}

// restartLoop: the loop restarts no node whose maintenance was refused. Here ssh only says where it would go.
func (o operator) restartLoop(texts []string) {
	script := "ssh() { echo \"restarts $1\"; }\n" + texts[0]
	out, _ := o.as(api.RoleRead).shell(script).CombinedOutput()
	if strings.Contains(string(out), "restarts n") || !strings.Contains(string(out), "forbidden") {
		o.t.Errorf("with the role read, the loop prints:\n%s", out)
	}
	o.eventually(time.Minute, "the loop reaches the last node", func() error {
		out, err := o.shell(script).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "restarts n3") {
			return fmt.Errorf("it prints %s: %w", out, err)
		}
		return nil
	})
}
