package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	debianDir = "/usr/lib/postgresql" // it has MAJOR/bin for each version
	majorMin  = 15
)

// version is an installed major version of PostgreSQL.
type version struct {
	major int
	dir   string
}

func (v version) path(program string) string { return filepath.Join(v.dir, program) }

// programs are the versions that were named or found at the start. New tenants get the first.
type programs []version

// findPrograms takes the value of POSTGRES_BIN, which is a list like PATH.
func findPrograms(ctx context.Context, named string) (programs, error) {
	var found programs
	for _, dir := range filepath.SplitList(named) {
		v, err := versionIn(ctx, dir)
		if err != nil {
			return nil, fmt.Errorf("POSTGRES_BIN: %w", err)
		}
		found = append(found, v)
	}
	found = found.installed()
	if len(found) > 0 {
		return found, nil
	}
	v, err := versionIn(ctx, "/usr/bin")
	if err != nil {
		return nil, fmt.Errorf(`PostgreSQL %d or later is missing: run "apt install postgresql", or set POSTGRES_BIN`,
			majorMin)
	}
	return programs{v}, nil
}

func versionIn(ctx context.Context, dir string) (v version, err error) {
	v.dir, err = filepath.Abs(dir)
	if err != nil {
		return v, err
	}
	if _, err := os.Stat(v.path("pg_rewind")); err != nil {
		return v, err
	}
	cmd := exec.CommandContext(ctx, v.path("postgres"), "--version")
	cmd.Dir = "/"
	out, err := cmd.Output()
	if err != nil {
		return v, fmt.Errorf("cannot run %s: %w", cmd.Path, err)
	}
	v.major, _ = strconv.Atoi(regexp.MustCompile(`\d+`).FindString(string(out)))
	if v.major < majorMin {
		return v, fmt.Errorf("%s is %q, but must be version %d or later", cmd.Path, oneLine(string(out)), majorMin)
	}
	return v, nil
}

// installed returns p, and then the versions that Debian's packages have now, the newest first.
func (p programs) installed() programs {
	var debian programs
	entries, _ := os.ReadDir(debianDir) // other systems lack it
	for _, e := range entries {
		major, _ := strconv.Atoi(e.Name())
		v := version{major, filepath.Join(debianDir, e.Name(), "bin")}
		if major >= majorMin && exists(v.path("postgres")) && !slices.Contains(p, v) {
			debian = append(debian, v)
		}
	}
	slices.SortFunc(debian, func(a, b version) int { return b.major - a.major })
	return slices.Concat(p, debian)
}

// find returns the programs of a tenant's major version.
func (p programs) find(major int) (version, error) {
	for _, v := range p.installed() {
		if v.major == major {
			return v, nil
		}
	}
	return version{}, fmt.Errorf(`the tenant needs PostgreSQL %[1]d: run "apt install postgresql-%[1]d", `+
		"or add its directory to POSTGRES_BIN", major)
}

// of returns the programs for a data directory.
func (p programs) of(data string) (version, error) {
	file := filepath.Join(data, "PG_VERSION")
	text, err := os.ReadFile(file)
	if err != nil {
		return version{}, err
	}
	major, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return version{}, fmt.Errorf("%s is damaged: %w", file, err)
	}
	return p.find(major)
}

// command returns a program that is killed with its children when ctx ends.
func (m *machine) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = m.Dir
	cmd.Env = slices.Clone(m.environ)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error {
		err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		if errors.Is(err, syscall.ESRCH) {
			return os.ErrProcessDone
		}
		return err
	}
	return cmd
}
