//go:build linux && (amd64 || arm64)

package filestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/internal/testing/powercut"
	"github.com/holdfast-cluster/holdfast/placement"
)

func TestMain(m *testing.M) {
	powercut.Enter()
	powercut.Play(contentScenario(false), contentScenario(true), failedSyncScenario(), newClusterScenario(false), newClusterScenario(true))
	goleak.VerifyTestMain(m)
}

// contentScenario uploads and pulls content, replaces a version, and drops a copy. With
// share, all contents are in the shared file.
func contentScenario(share bool) powercut.Scenario {
	ctx := context.Background()
	a, _ := content(50, 3000)
	b, cb := content(51, 100_000)
	if share {
		b, cb = content(51, 20_000)
	}
	upload := func(s *Store, chain placement.ChainID, epoch placement.Epoch, bytesOf []byte) error {
		_, err := s.Receive(ctx, Upload{Chain: chain, Epoch: epoch, Size: int64(len(bytesOf))}, bytes.NewReader(bytesOf))
		return err
	}
	drop := func(s *Store, chain placement.ChainID, epoch placement.Epoch) error {
		held, err := s.Held(ctx)
		for _, c := range held {
			if c.Chain == chain && c.Epoch == epoch {
				return s.Drop(ctx, c)
			}
		}
		return fmt.Errorf("epoch %d of %s is not held: %w", epoch, chain, err)
	}
	steps := []func(*Store) error{
		func(s *Store) error { return upload(s, "x", 40, a) },
		func(s *Store) error { return s.Pull(ctx, assignment("y", 41, cb, "n2")) },
		func(s *Store) error { return upload(s, "x", 40, b) },
		func(s *Store) error { return drop(s, "y", 41) },
	}
	return powercut.Scenario{
		Name: fmt.Sprint("content ", share), Steps: len(steps), State: heldIn,
		Do: func(dir string, n int, done func()) error {
			s, err := Open(dir, Config{
				Accept: acceptAll, Volume: freeVolume, Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": b}},
				ShareSmall: func() bool { return share },
			})
			if err != nil {
				return err
			}
			defer s.Close()
			for _, step := range steps[:n] {
				if err := step(s); err != nil {
					return err
				}
				done()
			}
			return nil
		},
	}
}

// heldIn opens the store, reads all content that it holds, and returns a line about each
// copy.
func heldIn(dir string) (string, error) {
	s, err := Open(dir, Config{Volume: freeVolume})
	if err != nil {
		return "", err
	}
	defer s.Close()
	held, err := s.Held(context.Background())
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for _, c := range held {
		f, size, err := s.Open(c.Chain, c.SHA256)
		if err != nil {
			return "", err
		}
		content, err := io.ReadAll(f)
		f.Close()
		if err != nil || sumOf(content) != c.SHA256 || size != c.SizeBytes {
			return "", fmt.Errorf("%+v has wrong content: %w", c, err)
		}
		fmt.Fprintf(&b, "%s %d %.8s %d; ", c.Chain, c.Epoch, c.SHA256, size)
	}
	return b.String(), nil
}

// No acknowledged copy is lost, and no copy is incomplete, whenever the process is killed
// or the power fails.
func TestCrashAtEverySync(t *testing.T) {
	contentScenario(false).Sweep(t)
	contentScenario(true).Sweep(t)
}

// newClusterScenario starts with a directory from an older build, whose node joins another
// cluster. The node adopts one copy, stores another, and purges the third.
func newClusterScenario(share bool) powercut.Scenario {
	ctx := context.Background()
	b, c := content(52, 3000)
	upload := func(s *Store, chain placement.ChainID, epoch placement.Epoch) error {
		_, err := s.Receive(ctx, Upload{Chain: chain, Epoch: epoch, Size: c.Size}, bytes.NewReader(b))
		return err
	}
	open := func(dir string) (*Store, error) {
		return Open(dir, Config{Accept: acceptAll, Volume: freeVolume, Cluster: joined(dir), ShareSmall: func() bool { return share }})
	}
	before := func(chain placement.ChainID, epoch placement.Epoch) func(string, *Store) error {
		return func(dir string, _ *Store) error {
			old, err := Open(dir, Config{Accept: acceptAll, Volume: freeVolume, ShareSmall: func() bool { return share }})
			if err != nil {
				return err
			}
			defer old.Close()
			return upload(old, chain, epoch)
		}
	}
	steps := []func(dir string, s *Store) error{
		before("x", 40),
		before("y", 41),
		func(dir string, s *Store) error {
			if err := writeDurably(filepath.Join(dir, "joined"), nil); err != nil {
				return err
			}
			_, err := s.Held(ctx)
			return err
		},
		func(_ string, s *Store) error { return s.Pull(ctx, assignment("x", 50, c)) },
		func(_ string, s *Store) error { return upload(s, "z", 51) },
		func(_ string, s *Store) error {
			held, err := s.Held(ctx)
			return errors.Join(err, s.Drop(ctx, held[1]))
		},
	}
	return powercut.Scenario{
		Name: fmt.Sprint("new cluster ", share), Steps: len(steps), State: originsIn,
		Do: func(dir string, n int, done func()) error {
			var s *Store
			defer func() {
				if s != nil {
					s.Close()
				}
			}()
			for i, step := range steps[:n] {
				if i == 2 {
					var err error
					if s, err = open(dir); err != nil {
						return err
					}
				}
				if err := step(dir, s); err != nil {
					return err
				}
				done()
			}
			return nil
		},
	}
}

// joined returns Config.Cluster for a node that has joined a cluster once the file "joined"
// exists.
func joined(dir string) func() []string {
	return func() []string {
		if _, err := os.Stat(filepath.Join(dir, "joined")); err != nil {
			return nil
		}
		return []string{"b"}
	}
}

// originsIn opens the store and returns which copies are foreign.
func originsIn(dir string) (string, error) {
	s, err := Open(dir, Config{Volume: freeVolume, Cluster: joined(dir)})
	if err != nil {
		return "", err
	}
	defer s.Close()
	if err := s.updateOrigin(); err != nil && !errors.Is(err, errNoCluster) {
		return "", err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "of cluster %v: ", s.cfg.Cluster())
	for _, r := range s.all() {
		fmt.Fprintf(&b, "%s %d foreign=%t; ", r.Chain, r.Epoch, r.foreign)
	}
	return b.String(), nil
}

// Copies made by another cluster are foreign, and those made by this one are not, whenever
// the process is killed or the power fails.
func TestOriginAfterCrashAtEverySync(t *testing.T) {
	newClusterScenario(false).Sweep(t)
	newClusterScenario(true).Sweep(t)
}

// failedSyncScenario pulls content, and pulls it again after the first pull has failed.
func failedSyncScenario() powercut.Scenario {
	s := contentScenario(false)
	b, c := content(51, 100_000)
	s.Name = "failed sync"
	s.Do = func(dir string, _ int, done func()) error {
		s, err := Open(dir, Config{Volume: freeVolume, Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": b}}})
		if err != nil {
			return err
		}
		defer s.Close()
		if err := s.Pull(context.Background(), assignment("x", 40, c, "n2")); err == nil {
			return fmt.Errorf("the sync did not fail")
		}
		done()
		return s.Pull(context.Background(), assignment("x", 40, c, "n2"))
	}
	return s
}

// If a sync fails, the content is written again, because a second sync of the same file may
// succeed although its data is lost. The test lets the first sync of the part file fail, as
// on a disk that has lost the data.
func TestFailedSyncIsRepeated(t *testing.T) {
	root := t.TempDir()
	disk, err := powercut.NewSyncedState(root)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "HOLDFAST_SCENARIO=do failed sync", "HOLDFAST_DIRECTORY="+filepath.Join(root, "data"))
	var out strings.Builder
	cmd.Stdout = &out
	var mu sync.Mutex // guards the following variables
	var lost uint64   // the part's inode
	var held *os.File
	parts := 0
	program, err := powercut.Start(cmd, func(_ *powercut.Program, c powercut.Call) error {
		if c.File == nil {
			return nil
		}
		name, err := os.Readlink(c.File.Name())
		if err != nil || !strings.HasSuffix(name, partEnding) {
			return disk.Synced(c.File)
		}
		info, err := c.File.Stat()
		if err != nil {
			return err
		}
		inode := info.Sys().(*syscall.Stat_t).Ino
		mu.Lock()
		defer mu.Unlock()
		if parts++; parts == 1 {
			lost = inode
			if held, err = os.Open(c.File.Name()); err != nil { // so that its inode number is not reused
				return err
			}
			return syscall.EIO
		}
		if inode == lost {
			return nil // like Linux, where the pages count as clean now
		}
		return disk.Synced(c.File)
	})
	if err != nil {
		t.Skipf("cannot trace system calls: %v", err)
	}
	if err := program.Wait(); err != nil {
		t.Fatalf("%v: %s", err, out.String())
	}
	held.Close()
	image := filepath.Join(t.TempDir(), "after")
	if err := disk.Cut(image, false); err != nil {
		t.Fatal(err)
	}
	if held, err := heldIn(filepath.Join(image, "data")); err != nil || !strings.HasPrefix(held, "x 40 ") {
		t.Errorf("the acknowledged copy is lost after a power cut: held %q, %v", held, err)
	}
}
