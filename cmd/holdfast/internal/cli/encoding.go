package cli

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// checkEncoding refuses arguments, flags and their variables that are not UTF-8, which JSON would
// garble. Paths and command lines may have any bytes.
func checkEncoding(p *kit.Program, cmd *cobra.Command, args []string) (err error) {
	check := func(what, kind string, texts ...string) {
		if slices.Contains([]string{"FILE", "DIR", "DIRECTORY", "COMMAND", "CHECK", "AGENT-FLAGS"}, kind) {
			return
		}
		if err == nil && slices.ContainsFunc(texts, func(s string) bool { return !utf8.ValidString(s) }) {
			// The text is not quoted, because it may be a secret.
			err = kit.Usage("%s is not UTF-8: set the terminal to UTF-8, or save the script in it", what)
		}
	}
	if cmd.Hidden {
		return nil
	}
	names := strings.Fields(cmd.Use)
	for i, arg := range args {
		name := strings.Trim(names[min(i+1, len(names)-1)], "[]{}…")
		if name != "--" { // the program that gets what follows checks it
			check("the argument "+name, name, arg)
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		if list, ok := f.Value.(pflag.SliceValue); ok {
			check("--"+f.Name, kind, list.GetSlice()...)
		} else {
			check("--"+f.Name, kind, f.Value.String())
		}
		if value, ok := p.Env(kit.Variable(f.Name)); ok && !f.Changed {
			check(kit.Variable(f.Name), kind, value)
		}
	})
	return err
}
