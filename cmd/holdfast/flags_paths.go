package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// isPath reports whether a flag names one file or directory.
func isPath(f *pflag.Flag) bool {
	name, _ := pflag.UnquoteUsage(f)
	return f.Value.Type() == "string" && (name == "FILE" || name == "DIRECTORY")
}

// expandPaths makes ~ the home directory in the flags of a command and its subcommands. A shell does
// that neither in files and variables, nor after "--flag=".
func (p *program) expandPaths(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(pathValue); !done && isPath(f) {
			f.Value = pathValue{f.Value, p}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, c := range cmd.Commands() {
		p.expandPaths(c)
	}
}

// pathValue is the value of a flag for a path.
type pathValue struct {
	pflag.Value
	p *program
}

// Set implements pflag.Value.
func (v pathValue) Set(path string) error {
	if err := checkVariables(path); err != nil {
		return err
	}
	path, err := v.p.expandHome(path)
	if err != nil {
		return err
	}
	return v.Value.Set(path)
}

// expandHome replaces a leading ~ by the home directory, unless the path exists as it is: earlier
// builds have put data into a directory named ~.
func (p *program) expandHome(path string) (string, error) {
	first, rest, below := strings.Cut(path, "/")
	if !strings.HasPrefix(first, "~") || first != "~" && !below || exists(path) {
		return path, nil
	}
	if first != "~" {
		return "", errors.New("~USER is not expanded: write the whole path")
	}
	home, ok := p.env("HOME")
	if !ok {
		return "", errors.New("~ is unknown, because HOME is not set: write the whole path")
	}
	return filepath.Join(home, rest), nil
}

// variableInPath matches a variable as shells write it, up to the end of its part of a path.
var variableInPath = regexp.MustCompile(`(^\$\w+|\$[A-Z_][A-Z0-9_]+|\$\{[^}]+\}|\$\([^)]+\)|%[A-Za-z_]\w{2,}%)[^/\\]*`)

// checkVariables refuses a path with a variable that no shell has replaced. It allows a path that
// exists, since earlier builds have put data there, and one below a directory of that name.
func checkVariables(path string) error {
	for _, at := range variableInPath.FindAllStringSubmatchIndex(path, -1) {
		if !exists(path) && (at[0] == 0 || !exists(path[:at[1]])) {
			return fmt.Errorf("%s is not expanded: write the whole path, or ~ for the home directory", path[at[2]:at[3]])
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
