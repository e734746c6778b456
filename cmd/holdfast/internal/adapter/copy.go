package adapter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A copy is a directory that is named after its id.
const (
	chainFile     = "chain"    // in it, with the name of the chain
	droppedPrefix = ".dropped" // of its name while it is being deleted
)

// lock keeps other adapters out of a directory until the file is closed. Two of them would run two servers on
// the same data.
func lock(dir string) (*os.File, error) {
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return file, nil
	}
	file.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("another adapter uses %s: give each agent a directory of its own", dir)
	}
	return nil, fmt.Errorf("cannot lock %s: %w", dir, err)
}

// isID reports whether an id is safe as the name of a directory.
func isID(id string) bool { return id != "" && !strings.ContainsAny(id, "./") }

// list returns the copies in a directory, and finishes the deletions that were interrupted.
func list(dir string) ([]holder.Replica, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var held []holder.Replica
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if dropped, _ := filepath.Match(droppedPrefix+"-*", e.Name()); dropped {
			os.RemoveAll(path)
			continue
		}
		if e.Name() == "lost+found" {
			continue
		}
		chain, err := os.ReadFile(filepath.Join(path, chainFile))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			continue
		}
		if err != nil { // to leave the copy out would say that it is lost
			return nil, err
		}
		if len(chain) > 0 { // the adapters of release 0.2.0 did not sync the file
			held = append(held, holder.Replica{Chain: placement.ChainID(chain), ID: e.Name()})
		}
	}
	return held, nil
}

// copyDir is the directory and the server of one copy. It is not safe for concurrent use.
type copyDir struct {
	path     string
	database Database
	server   Server // nil until a step needs it
}

// do carries out a step of any role.
func (c *copyDir) do(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	switch {
	case !isID(s.ID) || (s.Aside != "" && !isID(s.Aside)):
		return holder.CopyState{}, fmt.Errorf("the step has an invalid id: %.80q, or aside %.80q", s.ID, s.Aside)
	case s.Role == holder.RoleStopped:
		return holder.CopyState{Role: s.Role}, c.stop(ctx)
	case s.Role == holder.RoleDropped && s.Aside != "":
		return holder.CopyState{Role: s.Role}, c.setAside(ctx, s.Aside)
	case s.Role == holder.RoleDropped:
		return holder.CopyState{Role: s.Role}, c.drop()
	}
	if c.server == nil {
		if err := c.create(s.Chain); err != nil {
			return holder.CopyState{}, err
		}
		c.server = c.database(c.path)
	}
	state, err := c.server.Do(ctx, s)
	if state.FreeBytes == nil {
		state.FreeBytes = freeBytesOf(c.path)
	}
	return state, err
}

// freeBytesOf returns the free space on the volume of a directory, or nil if it is unknown.
func freeBytesOf(dir string) *uint64 {
	usage, err := disk.Usage(dir)
	if err != nil {
		return nil
	}
	return &usage.Free
}

// create makes the directory, unless it exists.
func (c *copyDir) create(chain placement.ChainID) error {
	name := filepath.Join(c.path, chainFile)
	text, err := os.ReadFile(name)
	if len(text) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	if err := datadir.MakeDirs(c.path); err != nil {
		return err
	}
	return datadir.WriteFile(name, []byte(chain))
}

func (c *copyDir) stop(ctx context.Context) error {
	if c.server == nil {
		return nil
	}
	return c.server.Stop(ctx)
}

// end stops the server for good, gracefully if it can.
func (c *copyDir) end(ctx context.Context) error {
	err := c.stop(ctx)
	if err != nil {
		c.server.Kill()
	}
	return err
}

// setAside gives the data another id. If that exists, the step is a repetition, and what is here is newer.
func (c *copyDir) setAside(ctx context.Context, id string) error {
	aside := filepath.Join(filepath.Dir(c.path), id)
	switch _, err := os.Stat(aside); {
	case err == nil:
		return c.drop()
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := c.stop(ctx); err != nil {
		return err
	}
	return c.move(aside)
}

// drop deletes the copy. It is renamed first, so that a crash never leaves a part of its data.
func (c *copyDir) drop() error {
	if c.server != nil {
		c.server.Kill()
	}
	dropped := filepath.Join(filepath.Dir(c.path), droppedPrefix+"-"+filepath.Base(c.path))
	if err := os.RemoveAll(dropped); err != nil {
		return err
	}
	if err := c.move(dropped); err != nil {
		return err
	}
	return os.RemoveAll(dropped)
}

// move renames the directory durably, if it exists. Its server must have ended.
func (c *copyDir) move(to string) error {
	c.server = nil
	if err := os.Rename(c.path, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot move the copy: %w", err)
	}
	return datadir.SyncDir(filepath.Dir(c.path))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
