package postgres

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Data is made in the directory "side", and then replaces "data" at once. A copy without "data" has no position
// (docs/internals/rules.md#r6).

//go:embed setup.sql
var setupSQL string

// progressLine matches what pg_basebackup and pg_rewind print with --progress. Its group is what they have copied.
var progressLine = regexp.MustCompile(`^\s*(\d+)/\d+ kB`)

// lacksData reports whether the data directory is missing, rather than unreadable.
func (s *server) lacksData() bool {
	_, err := os.Stat(s.data)
	return errors.Is(err, os.ErrNotExist)
}

// replaceData stops the server, and makes "side" its data.
func (s *server) replaceData() error {
	s.kill()
	if err := renameDurably(s.file("side"), s.file("new")); err != nil {
		return err
	}
	return s.install()
}

// install replaces "data" with "new", if there is one. After a crash, it goes on where it was.
func (s *server) install() error {
	if !exists(s.file("new")) {
		return nil
	}
	if !s.lacksData() {
		if err := os.Rename(s.data, s.file("old")); err != nil {
			return err
		}
	}
	return renameDurably(s.file("new"), s.data)
}

// run runs a tool. Its output goes to the log of the copy, or counts as progress.
func (c *controller) run(cmd *exec.Cmd) error {
	log, err := c.server.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	output, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var copied, last string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		switch match := progressLine.FindStringSubmatch(lines.Text()); {
		case match == nil:
			fmt.Fprintln(log, lines.Text())
			if strings.Contains(lines.Text(), "error") {
				last = ": " + lines.Text()
			}
		case match[1] != copied:
			copied = match[1]
			c.progress.count.Add(1)
			c.machine.copied.Add(1)
		}
	}
	_, _ = io.Copy(log, output) // what follows a line that is too long
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s has failed (%w); see %s%s", filepath.Base(cmd.Path), err, log.Name(), last)
	}
	return nil
}

// remove deletes directories of the copy. Unlike os.RemoveAll, it can be cancelled.
func (c *controller) remove(ctx context.Context, names ...string) error {
	cmd := c.machine.command(ctx, "rm", append([]string{"-rf"}, names...)...)
	cmd.Dir = c.server.home
	return c.run(cmd)
}

// An empty database takes at least emptyBytes, and a node refuses a new copy that leaves less than fullBytes free.
const (
	emptyBytes = 22 << 20
	fullBytes  = 32 << 20
)

// checkRoomToCreate fails if an empty database would fill the volume. The node would refuse that copy anyway, but
// only after it had taken the last free bytes from the other servers on the volume.
func (c *controller) checkRoomToCreate() error {
	needed := uint64(emptyBytes + fullBytes)
	if !exists(c.machine.templateDir(c.machine.programs[0])) {
		needed += emptyBytes
	}
	if usage, err := c.machine.usage(c.server.home); err == nil && usage.Free < needed {
		return fmt.Errorf("no-space: an empty database needs %d bytes, and %d are free", needed, usage.Free)
	}
	return nil
}

func (m *machine) templateDir(v version) string {
	return filepath.Join(m.Dir, ".empty-"+strconv.Itoa(v.major))
}

// create gives the copy an empty database, whose token is 0.
func (c *controller) create(ctx context.Context) error {
	v := c.machine.programs[0]
	side := c.server.file("side")
	template, err := c.template(ctx, v)
	if err != nil {
		return err
	}
	if err := c.remove(ctx, "side", "old"); err != nil {
		return err
	}
	if err := os.CopyFS(side, os.DirFS(template)); err != nil {
		return err
	}
	if err := c.run(c.machine.command(ctx, v.path("initdb"), "--sync-only", side)); err != nil {
		return err
	}
	return c.server.replaceData()
}

// template returns the directory of an empty database. initdb runs only once for a machine and major version.
func (c *controller) template(ctx context.Context, v version) (string, error) {
	m := c.machine
	select {
	case m.template <- struct{}{}:
		defer func() { <-m.template }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	dir := m.templateDir(v)
	if exists(dir) {
		return dir, nil
	}
	side := dir + ".side"
	if err := os.RemoveAll(side); err != nil {
		return "", err
	}
	// Letters are those of Unicode, but the order is that of the bytes, which no upgrade of libc changes.
	// WAL segments are small, because a promotion copies one, and a new stream repeats one.
	err := c.run(m.command(ctx, v.path("initdb"), "--no-sync", "--auth=reject", "--username=postgres",
		"--encoding=UTF8", "--locale=C", "--lc-ctype=C.UTF-8", "--data-checksums", "--wal-segsize=1", side))
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(side, "postgresql.conf"), []byte(defaults), 0o600); err != nil {
		return "", err
	}
	setup := m.command(ctx, v.path("postgres"), "--single", "-j", "-D", side, "--exit_on_error=on", "postgres")
	setup.Stdin = strings.NewReader(setupSQL)
	if err := c.run(setup); err != nil {
		return "", err
	}
	if err := c.run(m.command(ctx, v.path("initdb"), "--sync-only", side)); err != nil {
		return "", err
	}
	return dir, renameDurably(side, dir)
}

// fetch runs a tool that reads from the primary.
func (c *controller) fetch(ctx context.Context, p *primary, program string, args ...string) error {
	cmd := c.machine.command(ctx, program, append(args, "--progress", "-D", c.server.file("side"))...)
	cmd.Env = append(cmd.Env, "PGPASSWORD="+p.password, "PGCONNECT_TIMEOUT=10", "PGOPTIONS=-c local_preload_libraries=")
	return c.run(cmd)
}

// takeTurn waits until the machine may run another base backup. Meanwhile, the progress of those ahead counts as
// that of this copy.
func (c *controller) takeTurn(ctx context.Context) error {
	for seen := c.machine.copied.Load(); ; {
		select {
		case c.machine.turns <- struct{}{}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
		now := c.machine.copied.Load()
		c.progress.count.Add(now - seen)
		seen = now
	}
}

// backUp copies the primary. Until that is complete, the copy keeps its data and its position.
func (c *controller) backUp(ctx context.Context, p *primary) error {
	v, err := c.machine.programs.find(p.major)
	if err != nil {
		return err
	}
	args := []string{"-d", p.conninfo(), "--checkpoint=fast", "--no-manifest"}
	if c.machine.settings.noSlots {
		args = append(args, "--no-slot")
	}
	err = c.unlocked(ctx, func() error {
		if err := c.takeTurn(ctx); err != nil {
			return err
		}
		defer func() { <-c.machine.turns }()
		if err := c.remove(ctx, "side", "old"); err != nil {
			return err
		}
		err := c.fetch(ctx, p, v.path("pg_basebackup"), args...)
		if err != nil {
			_ = c.remove(ctx, "side") // it may have filled the volume; the next attempt removes it, too
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := c.server.replaceData(); err != nil {
		return err
	}
	if err := c.server.start(ctx, p.source()); err != nil {
		return err
	}
	return c.unlocked(ctx, func() error { return c.remove(ctx, "old") })
}

// rewind undoes what the primary does not have. If pg_rewind fails, the copy is left without data. Afterwards the
// server accepts no connection, and so has no position, until it has replayed all that the primary had.
func (c *controller) rewind(ctx context.Context, p *primary) error {
	s := c.server
	side := s.file("side")
	err := c.unlocked(ctx, func() error { return errors.Join(p.checkpoint(ctx), c.remove(ctx, "side")) })
	if err != nil {
		return err
	}
	s.stop(ctx, stopMax)
	if err := s.checkRewindable(ctx); err != nil {
		return err
	}
	if err := renameDurably(s.data, side); err != nil {
		return err
	}
	program := s.version.path("pg_rewind")
	err = c.unlocked(ctx, func() error {
		return c.fetch(ctx, p, program, "--no-ensure-shutdown", "--source-server", p.conninfo())
	})
	if err != nil {
		return err
	}
	if !exists(filepath.Join(side, "backup_label")) {
		return errors.New("pg_rewind has found nothing to undo")
	}
	if err := renameDurably(side, s.data); err != nil {
		return err
	}
	return s.start(ctx, p.source())
}

// checkRewindable finds what would make pg_rewind fail or err, while the copy still has its data.
func (s *server) checkRewindable(ctx context.Context) error {
	fields, err := s.control(ctx)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(fields["Database cluster state"], "shut down") {
		return errors.New("the server has not shut down cleanly")
	}
	h, _, err := readHistory(s.data)
	if err != nil {
		return err
	}
	// pg_rewind takes the timeline from the last checkpoint, which may be on an earlier one.
	checkpointed, err := strconv.Atoi(fields["Latest checkpoint's TimeLineID"])
	if err != nil || checkpointed != len(h.switches())+1 {
		return errors.New("there is no checkpoint on the last timeline")
	}
	return nil
}
