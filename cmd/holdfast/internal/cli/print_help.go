package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// otherCommands is the heading of the commands that are in no group.
const otherCommands = "Other commands"

// flagGroup is a heading in the help of a command, with the names of the flags under it.
type flagGroup struct {
	title string
	names []string
}

// flagGroups returns the headings for the flags of a command. Only the agent has too many for one list.
func flagGroups(cmd *cobra.Command) []flagGroup {
	if cmd.CommandPath() != "holdfast agent" {
		return nil
	}
	return []flagGroup{
		{"Node and cluster", []string{
			"config", "data-dir", "node-id", "cluster", "bootstrap-expect", "join", "voter", "role", "profile",
			"feature-level-max",
		}},
		{"Addresses", []string{"listen", "advertise", "http", "http-advertise", "http-host"}},
		{"Security", []string{
			"tls-ca", "tls-cert", "tls-key", "http-tls-cert", "http-tls-key", "gossip-key", "gossip-key-file",
			"auth-file", "insecure",
		}},
		{"Placement", []string{"zone", "rack", "label", "capability", "resource", "capacity", "load-capacity"}},
		{"Storage", []string{"content-dir", "replace-content-dir", "disk-reserve", "history-size", "max-pulls"}},
		{"What the node runs", []string{"runner", "adapter", "force-role", "service", "service-addr", "service-check"}},
		{"Logging", []string{"log-level", "log-format"}},
	}
}

// flags returns the flags of the group, in the group's order.
func (g flagGroup) flags(cmd *cobra.Command) *pflag.FlagSet {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SortFlags = false
	for _, name := range g.names {
		set.AddFlag(cmd.Flag(name))
	}
	return set
}

// writeHelp prints the help of a command. Only the root command's explains the flags of
// [kit.Access].
func writeHelp(w io.Writer, cmd *cobra.Command) {
	text := cmd.Long
	if text == "" {
		text = cmd.Short
	}
	line := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		line = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(w, "%s\n\nUsage:\n  %s\n\nExamples:\n%s\n", text, line, cmd.Example)
	writeCommands(w, cmd)
	listed := []string{"help", "version"}
	for _, g := range flagGroups(cmd) {
		writeFlags(w, g.title, g.flags(cmd))
		listed = append(listed, g.names...)
	}
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(listed, f.Name) {
			own.AddFlag(f)
		}
	})
	writeFlags(w, "Flags", own)
	switch {
	case !cmd.HasParent():
		shared := new(cobra.Command)
		new(kit.Access).AddTo(shared)
		writeFlags(w, "Flags of all commands that talk to a cluster", shared.PersistentFlags())
		fmt.Fprint(w, `
If the cluster requires an access token, set HOLDFAST_TOKEN.

Exit codes: 0 success; 1 failure, a retry may help; 2 invalid command line; 3 refused.

"holdfast COMMAND --help" explains a command.
`)
	case cmd.HasAvailableSubCommands():
		fmt.Fprintf(w, "\n\"%s COMMAND --help\" explains a command.\n", cmd.CommandPath())
	case cmd.Flag("addr") != nil:
		fmt.Fprintln(w, "\n\"holdfast --help\" explains --addr, --ca, --output and --timeout.")
	}
}

// writeCommands lists the subcommands, by group if there are groups.
func writeCommands(w io.Writer, cmd *cobra.Command) {
	list := func(title, group string) {
		var lines strings.Builder
		for _, c := range cmd.Commands() {
			if c.GroupID == group && c.IsAvailableCommand() {
				fmt.Fprintf(&lines, "  %s\t%s\n", c.Name(), c.Short)
			}
		}
		if lines.Len() > 0 {
			fmt.Fprintf(w, "\n%s:\n%s", title, kit.Layout(lines.String(), kit.WidthPiped, true))
		}
	}
	for _, g := range cmd.Groups() {
		list(g.Title, g.ID)
	}
	if len(cmd.Groups()) > 0 {
		list(otherCommands, "")
		return
	}
	list("Commands", "")
}

// writeFlags lists flags. Back quotes in the usage of a flag mark the name of its value,
// which is left out of the text if a colon follows.
func writeFlags(w io.Writer, title string, flags *pflag.FlagSet) {
	var lines strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		short := "    "
		if f.Shorthand != "" {
			short = "-" + f.Shorthand + ", "
		}
		name, text := pflag.UnquoteUsage(f)
		if before, rest, quoted := strings.Cut(f.Usage, "`"); quoted {
			_, after, _ := strings.Cut(rest, "`")
			if text, quoted = strings.CutPrefix(after, ": "); !quoted {
				text = before + strings.ToLower(name) + after
			}
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			text += fmt.Sprintf(" (default %s)", f.DefValue)
		}
		fmt.Fprintf(&lines, "  %s--%s\t%s\n", short, strings.TrimSpace(f.Name+" "+name), text)
	})
	if lines.Len() > 0 {
		fmt.Fprintf(w, "\n%s:\n%s", title, kit.Layout(lines.String(), kit.WidthPiped, true))
	}
}
