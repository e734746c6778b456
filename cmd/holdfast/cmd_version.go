package main

import (
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// buildVersion returns the version that the linker has set, or else the one that "go install
// …@v1.2.3" records.
func buildVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	return "devel"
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
