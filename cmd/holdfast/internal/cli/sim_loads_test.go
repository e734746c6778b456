package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// sim finds a file of loads beside its scenario, prints both runs, and names the file in an error.
// Without such a file, it prints no comparison.
func TestSimLoads(t *testing.T) {
	const scenario = "name: x\nnodes: [{count: 2}]\nchains: [{count: 2, desired: 1}]\nloads: {file: day.csv, every: 1m}"
	dir := t.TempDir()
	path := filepath.Join(dir, "day.yaml")
	for name, text := range map[string]string{"day.yaml": scenario, "day.csv": "3,3\n1,1\n", "bad.csv": "1,2\n3,x\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	bad := strings.Replace(scenario, "day.csv", filepath.Join(dir, "bad.csv"), 1)
	for _, c := range []struct {
		stdin, path, output, want string
		code                      int
	}{
		{"", path, "table", "\noff         0      0 B          1.500                  1.500\n", 0},
		{"", path, "json", `"without_rebalancer":{"moves":0,"bytes_moved":0,"busiest_average":1.`, 0},
		{scenario, "-", "table", "line 4: loads.file: open day.csv", kit.ExitUsage},
		{bad, "-", "table", `bad.csv: row 2, column 2: "x" is not a number`, kit.ExitUsage},
	} {
		got := execute(t, nil, c.stdin, "sim", "--scenario", c.path, "-o", c.output)
		if got.code != c.code || !strings.Contains(got.out+got.err, c.want) {
			t.Errorf("exit %d, want %d and %q in\n%.2000s%s", got.code, c.code, c.want, got.out, got.err)
		}
	}
	for _, output := range []string{"table", "json"} {
		got := execute(t, nil, smallScenario, "sim", "--scenario", "-", "-o", output)
		if strings.Contains(strings.ToLower(got.out), "rebalancer") || strings.Contains(got.out, `"loads"`) {
			t.Errorf("a comparison without a file of loads:\n%.2000s", got.out)
		}
	}
}
