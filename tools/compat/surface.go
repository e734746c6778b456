package compat

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const module = "github.com/holdfast-cluster/holdfast"

// facts maps what a program can rely on to its value, such as "flag holdfast agent --zone" to
// "string". The first word is the kind. A fact without a value is "".
type facts map[string]string

// lost describes the facts that are gone or have another value in present.
func (f facts) lost(present facts) []string {
	var lost []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if now, ok := present[name]; !ok {
			lost = append(lost, name+": gone")
		} else if now != f[name] {
			lost = append(lost, fmt.Sprintf("%s: changed from %q to %q", name, f[name], now))
		}
	}
	return lost
}

// A surface is what one source tree offers.
type surface struct {
	packages []*packages.Package
	facts    facts
}

// addProgram builds the tree in dir with flags, and adds what its program and a node of it offer. It writes only to
// the directory scratch.
func (s *surface) addProgram(ctx context.Context, dir, scratch string, flags []string) error {
	bin, err := buildProbed(ctx, dir, scratch, flags)
	if err != nil {
		return err
	}
	if err := s.facts.addCommands(ctx, bin); err != nil {
		return err
	}
	return s.facts.addNode(ctx, bin, scratch)
}

// addSource adds what the source of the tree in dir shows. It compiles nothing.
func (s *surface) addSource(ctx context.Context, dir string) (err error) {
	if s.packages, err = load(ctx, dir); err != nil {
		return err
	}
	s.facts.addJSONTypes(s.packages)
	s.facts.addProtocols(s.packages)
	s.facts.addVariables(s.packages)
	return nil
}

// breaks describes what programs lose if present replaces released, one line for each thing.
func breaks(released, present *surface) []string {
	return slices.Concat(
		goBreaks(released.packages, present.packages),
		released.facts.lost(present.facts),
		outputBreaks(released.packages, present.packages),
		figureBreaks(released.packages, present.packages),
	)
}

// extract writes the source of a commit of the repository to dir.
func extract(ctx context.Context, repository, commit, dir string) error {
	archive := filepath.Join(dir, "source.tar")
	if _, err := output(exec.CommandContext(ctx, "git", "-C", repository, "archive", "-o", archive, commit)); err != nil {
		return fmt.Errorf("the check needs commit %s; in a shallow clone, run git fetch --unshallow: %w", commit, err)
	}
	defer os.Remove(archive)
	_, err := output(exec.CommandContext(ctx, "tar", "-xf", archive, "-C", dir))
	return err
}

// output returns the standard output of a command. An error includes its standard error.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return out, nil
}

// buildFlags and buildEnv are those of `make build`, so that nothing is compiled twice.
func buildFlags() []string { return []string{"-tags=hashicorpmetrics", "-trimpath", "-buildvcs=false"} }
func buildEnv() []string   { return append(os.Environ(), "CGO_ENABLED=0") }
