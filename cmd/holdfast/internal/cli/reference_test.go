package cli

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/reference"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The pages of docs/reference say what the code says. `make reference` writes them anew.
func TestReference(t *testing.T) {
	for name, page := range map[string]func(*testing.T) string{
		"commands": commandsPage, "configuration": configurationPage, "errors": errorsPage, "limits": limitsPage,
	} {
		t.Run(name, func(t *testing.T) {
			text := "<!-- Generated from the code by `make reference`. Do not edit. -->\n\n" + page(t)
			golden.Compare(t, *update, "../../../../../docs/reference/"+name+".md", text)
		})
	}
}

// commandsPage has a row for every command, in the groups of the program's help.
func commandsPage(*testing.T) string {
	var page strings.Builder
	page.WriteString(`# Commands

This page lists every command. For the flags and examples of one, run ` + "`holdfast COMMAND --help`" + ` or
` + "`man holdfast-COMMAND`. `holdfast --help`" + ` has the exit codes, and the flags that commands share.
`)
	var rows func(*cobra.Command)
	rows = func(cmd *cobra.Command) {
		if !cmd.IsAvailableCommand() {
			return
		}
		if !cmd.HasAvailableSubCommands() || cmd.Name() == "completion" {
			fmt.Fprintf(&page, "| `%s` | %s |\n", strings.TrimPrefix(cmd.CommandPath(), "holdfast "), cmd.Short)
			return
		}
		for _, c := range cmd.Commands() {
			rows(c)
		}
	}
	root := rootCommand(new(kit.Program))
	for _, g := range append(root.Groups(), &cobra.Group{Title: otherCommands}) {
		fmt.Fprintf(&page, "\n## %s\n\n| command | what it does |\n|---|---|\n", g.Title)
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				rows(c)
			}
		}
	}
	return page.String()
}

// configurationPage has every key with the default and the range that the state machine uses.
func configurationPage(t *testing.T) string {
	var page strings.Builder
	page.WriteString(`# Configuration keys

The configuration of a cluster is replicated, and changes while the cluster runs:

` + "```" + `
holdfast config show
holdfast config set cooldown=10m balance_moves_max=8 --reason "fewer moves at night"
holdfast config reset cooldown
` + "```" + `

The settings of one node are the flags of its agent: see ` + "`holdfast agent --help`" + `.

| key | default | range | meaning |
|---|---|---|---|
`)
	defaults := placement.DefaultConfig()
	defaults.StateQuota = placement.QuotaAuto
	defaults.BalanceResources, defaults.DiskFull = placement.BalanceResourcesDefault, defaults.FullAt()
	defaults.EvictShare = 1
	for field := range reflect.TypeFor[api.Config]().Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Tag.Get("doc") == "" {
			t.Errorf("api.Config.%s needs a doc tag", field.Name)
		}
		value := fmt.Sprint(reflect.ValueOf(defaults).FieldByName(field.Name))
		fmt.Fprintf(&page, "| `%s` | `%s` | %s | %s |\n", key, readable(key, value), rangeOf(key, field.Name), field.Tag.Get("doc"))
	}
	return page.String()
}

// rangeOf returns the range that the refusal of a negative value names, or "".
func rangeOf(key, field string) string {
	cfg := placement.DefaultConfig()
	switch v := reflect.ValueOf(&cfg).Elem().FieldByName(field); {
	case v.CanInt():
		v.SetInt(-9)
	case v.CanFloat():
		v.SetFloat(-2)
	}
	m := regexp.MustCompile(`is not within (\S+)\.\.(\S+)`).FindStringSubmatch(fmt.Sprint(cfg.Validate()))
	if m == nil {
		return ""
	}
	return readable(key, m[1]) + " to " + readable(key, m[2])
}

// readable shortens a duration or a number of bytes.
func readable(key, value string) string {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		if clustercmd.IsBytes(key) && n >= 1024 {
			return strings.NewReplacer(".0 ", "", " ", "").Replace(kit.FormatBytes(n))
		}
	} else if d, err := time.ParseDuration(value); err == nil {
		return kit.FormatSpan(d)
	}
	return value
}

// limitsPage has a table for each group of limits.
func limitsPage(*testing.T) string {
	var page strings.Builder
	page.WriteString(`# Limits

This page lists every limit, and what happens past it. [Capacity](../operate/monitoring.md#capacity) says how large a
cluster can be, and [Error codes](errors.md) explains the refusals.
`)
	group := ""
	for _, l := range reference.Limits() {
		if l.Group != group {
			group = l.Group
			fmt.Fprintf(&page, "\n## %s\n\n| what | at most | past it |\n|---|---|---|\n", group)
		}
		fmt.Fprintf(&page, "| %s | %s | %s |\n", l.Name, l.Value, l.Past)
	}
	return page.String()
}

// errorsPage has every code of package api with its comment.
func errorsPage(t *testing.T) string {
	var rows []string
	values := codesIn(t, "../../../../placement")
	for name, spec := range codesIn(t, "../../../../api") {
		meaning := strings.TrimSpace(spec.Comment.Text())
		if meaning == "" {
			t.Errorf("api.%s needs a comment on its line", name)
		}
		if call, ok := spec.Values[0].(*ast.CallExpr); ok {
			spec = values[call.Args[0].(*ast.SelectorExpr).Sel.Name]
		}
		code := api.Code(strings.Trim(spec.Values[0].(*ast.BasicLit).Value, `"`))
		retry, exit := "", kit.ExitFailed
		if code.Retryable() {
			retry = "yes"
		}
		if kit.Refused(api.NewProblem(code, "")) {
			exit = kit.ExitRefused
		}
		rows = append(rows, fmt.Sprintf("| %#q | %d | %d | %s | %s |\n", code, api.Status(code), exit, retry, meaning))
	}
	slices.Sort(rows)
	return fmt.Sprintf(`# Error codes

Every error of the HTTP API has a code for programs, and a line for people that says what to do.
Commands print the code in parentheses. They exit with %d if a later attempt may succeed, %d for a
wrong command line, and %d if the cluster refuses.

Where the column *retry* says yes, send the same request again, with the same idempotency key.
Package api/client and the commands do so by themselves.

| code | HTTP status | exit code | retry | meaning |
|---|---|---|---|---|
%s`, kit.ExitFailed, kit.ExitUsage, kit.ExitRefused, strings.Join(rows, ""))
}

// codesIn returns the constants of type Code in a package, by name.
func codesIn(t *testing.T, dir string) map[string]*ast.ValueSpec {
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	codes := map[string]*ast.ValueSpec{}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".go") || strings.HasSuffix(e.Name(), "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), dir+"/"+e.Name(), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				continue
			}
			kind := spec.Type
			if call, ok := spec.Values[0].(*ast.CallExpr); ok {
				kind = call.Fun
			}
			if id, ok := kind.(*ast.Ident); ok && id.Name == "Code" {
				codes[spec.Names[0].Name] = spec
			}
		}
	}
	return codes
}

// The page of limits must give the limit that dev applies on this kind of machine, and not only the highest one.
func TestLimitOfDevNodes(t *testing.T) {
	want := fmt.Sprintf("| %d per processor, and %d in all |", agentcmd.DevNodesCPU, agentcmd.DevNodesMax)
	if page, err := os.ReadFile("../../../../docs/reference/limits.md"); !strings.Contains(string(page), want) {
		t.Errorf("the page lacks %q: %v", want, err)
	}
}
