package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// release describes this build in one line.
func release(p *kit.Program) string {
	return fmt.Sprintf("holdfast %s (%s, %s/%s)", p.BuildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// versionWriter makes --version print the same line as the command version, without the words that
// cobra puts before it. SetVersionTemplate could do that too, but a template may call any method by
// name, so the linker would keep every exported method: a fifth of the program.
type versionWriter struct {
	out     io.Writer
	release string
}

func (w versionWriter) Write(text []byte) (int, error) {
	line, found := strings.CutPrefix(string(text), "holdfast version ")
	if !found || line != w.release+"\n" {
		return w.out.Write(text)
	}
	_, err := io.WriteString(w.out, line)
	return len(text), err
}

func versionCommand(p *kit.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Example: "  holdfast version\n  holdfast version -o json",
	}
	output := cmd.Flags().StringP("output", "o", "table", "table or json")
	cmd.RunE = func(*cobra.Command, []string) error {
		switch *output {
		case "table":
			_, err := fmt.Fprintln(p.Stdout, release(p))
			return err
		case "json":
			return json.NewEncoder(p.Stdout).Encode(struct {
				Version string `json:"version"`
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
			}{p.BuildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH})
		}
		return kit.Usage("--output: %q is neither table nor json", *output)
	}
	return cmd
}
