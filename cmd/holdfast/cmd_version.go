package main

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/internal/source"
)

// buildVersion returns the version that the linker has set, or else that of the source.
func buildVersion() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return source.Version
	}
	return versionOf(source.Version, info.Main.Version)
}

// versionOf returns the version of a build. tree is the version of its source. module is the version that Go has
// recorded: a tag, a pseudo-version with the time and the hash of a commit, or "(devel)" without git.
//
// The time and the hash follow the version, unless the tree is an unchanged release. deploy/version.sh has the
// same rule.
func versionOf(tree, module string) string {
	module, dirty := strings.CutSuffix(module, "+dirty")
	var details []string
	commit := regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{8})[0-9a-f]{4}$`).FindStringSubmatch(module)
	if commit != nil && (dirty || strings.HasSuffix(tree, "-dev")) {
		details = append(details, commit[1], "g"+commit[2])
	}
	if dirty {
		details = append(details, "dirty")
	}
	if details == nil {
		return tree
	}
	return tree + "+" + strings.Join(details, ".")
}

// release describes this build in one line.
func release() string {
	return fmt.Sprintf("holdfast %s (%s, %s/%s)", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// versionWriter makes --version print the same line as the command version, without the words that
// cobra puts before it. SetVersionTemplate could do that too, but a template may call any method by
// name, so the linker would keep every exported method: a fifth of the program.
type versionWriter struct{ out io.Writer }

func (w versionWriter) Write(text []byte) (int, error) {
	line, found := strings.CutPrefix(string(text), "holdfast version ")
	if !found || line != release()+"\n" {
		return w.out.Write(text)
	}
	_, err := io.WriteString(w.out, line)
	return len(text), err
}

func (p *program) versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Example: "  holdfast version\n  holdfast version -o json",
	}
	output := cmd.Flags().StringP("output", "o", "table", "table or json")
	cmd.RunE = func(*cobra.Command, []string) error {
		switch *output {
		case "table":
			_, err := fmt.Fprintln(p.stdout, release())
			return err
		case "json":
			return json.NewEncoder(p.stdout).Encode(struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
			}{buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH})
		}
		return usage("--output: %q is neither table nor json", *output)
	}
	return cmd
}
