package kit

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// IsPath reports whether a flag names one file or directory.
func IsPath(f *pflag.Flag) bool {
	name, _ := pflag.UnquoteUsage(f)
	return f.Value.Type() == "string" && (name == "FILE" || name == "DIRECTORY")
}

// ExpandPaths makes ~ the home directory in the flags of a command and its subcommands. A shell does
// that neither in files and variables, nor after "--flag=".
func (p *Program) ExpandPaths(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(pathValue); !done && IsPath(f) {
			f.Value = pathValue{f.Value, p}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, c := range cmd.Commands() {
		p.ExpandPaths(c)
	}
}

// pathValue is the value of a flag for a path.
type pathValue struct {
	pflag.Value
	p *Program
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
func (p *Program) expandHome(path string) (string, error) {
	first, rest, below := strings.Cut(path, "/")
	if !strings.HasPrefix(first, "~") || first != "~" && !below || Exists(path) {
		return path, nil
	}
	if first != "~" {
		return "", errors.New("~USER is not expanded: write the whole path")
	}
	home, ok := p.Env("HOME")
	if !ok {
		return "", errors.New("~ is unknown, because HOME is not set: write the whole path")
	}
	return filepath.Join(home, rest), nil
}

// VariableInPath matches a variable as shells write it, up to the end of its part of a path.
var VariableInPath = regexp.MustCompile(`(^\$\w+|\$[A-Z_][A-Z0-9_]+|\$\{[^}]+\}|\$\([^)]+\)|%[A-Za-z_]\w{2,}%)[^/\\]*`)

// checkVariables refuses a path with a variable that no shell has replaced. It allows a path that
// exists, since earlier builds have put data there, and one below a directory of that name.
func checkVariables(path string) error {
	for _, at := range VariableInPath.FindAllStringSubmatchIndex(path, -1) {
		if !Exists(path) && (at[0] == 0 || !Exists(path[:at[1]])) {
			return fmt.Errorf("%s is not expanded: write the whole path, or ~ for the home directory", path[at[2]:at[3]])
		}
	}
	return nil
}

// Exists reports whether there is a file, directory or link at path.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// WriteWhole writes a file that gets its name, from publish, when it is complete and on disk.
func WriteWhole(name string, mode os.FileMode, publish func(from, to string) error, fill func(*os.File) error) error {
	part := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+"."+rand.Text())
	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return Usage("FILE: %w", err)
	}
	defer os.Remove(part)
	defer f.Close()
	if err := fill(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := publish(part, name); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync() // makes the name durable
}
