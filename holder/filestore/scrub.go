package filestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// tidyEvery is how often Run removes leftovers, and checks whether to compact small.db.
const tidyEvery = 10 * time.Minute

// Run periodically checks the files for damage and removes leftovers. It returns ctx's
// error when ctx ends.
func (s *Store) Run(ctx context.Context) error {
	tidy, scrub := time.NewTicker(tidyEvery), time.NewTicker(s.cfg.ScrubEvery)
	check := time.NewTicker(checkSmallEvery)
	defer check.Stop()
	defer tidy.Stop()
	defer scrub.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-check.C:
			err = s.checkSmall(ctx)
		case <-tidy.C:
			err = s.Tidy(ctx)
		case <-scrub.C:
			err = s.Scrub(ctx)
		case blob := <-s.scrubRequests:
			err = s.scrubBlob(ctx, blob, s.readSlowly)
		}
		if err != nil && ctx.Err() == nil {
			s.log.Warn("cannot check the content directory", "error", err)
		}
	}
}

// Scrub reads every blob once, at Config.ScrubRate, and verifies its hash. A damaged blob
// is set aside with the records that refer to it. The next Held does not list them, and the
// cluster repairs the copies.
// A blob that the process may not read is kept; Scrub goes on, and returns the first such error.
func (s *Store) Scrub(ctx context.Context) (unread error) {
	done := map[blobName]bool{}
	for _, r := range s.all() {
		b := blobName{r.Chain, r.SHA256}
		if r.SHA256 == "" || done[b] {
			continue
		}
		done[b] = true
		if err := s.scrubBlob(ctx, b, s.readSlowly); diskerr.Environmental(err) {
			unread = cmp.Or(unread, err)
		} else if err != nil {
			return err
		}
	}
	return unread
}

// scrubBlob verifies one blob. Only if it fails twice is it treated as damaged.
func (s *Store) scrubBlob(ctx context.Context, b blobName, read func(context.Context, blobName) (sha string, err error)) error {
	why := ""
	for range 2 {
		if err := s.checkSmall(ctx); err != nil {
			return err
		}
		got, err := read(ctx, b)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil && got == b.sha || !s.isReferenced(b) {
			return nil
		}
		if diskerr.Environmental(err) {
			return diskerr.Explain(err, s.dir)
		}
		if err := s.checkMounted(); err != nil {
			return err
		}
		why = fmt.Sprintf("its content has the hash %.16s", got)
		if err != nil {
			why = fmt.Sprintf("it cannot be read: %v", err)
		}
	}
	release, err := s.acquire(ctx, b.chain)
	if err != nil {
		return err
	}
	defer release()
	if s.isReferenced(b) {
		s.setAsideBlob(b.chain, b.sha, why)
		s.cfg.Lost()
	}
	return nil
}

// readSlowly returns the hash of a blob, which it reads at Config.ScrubRate.
func (s *Store) readSlowly(ctx context.Context, b blobName) (sha string, err error) {
	f, size, err := s.Open(b.chain, b.sha)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	began, read := time.Now(), int64(0)
	_, err = copyAndHash(ctx, f, size, sum, func(b []byte) error {
		read += int64(len(b))
		due := time.Duration(float64(read) / float64(s.cfg.ScrubRate) * float64(time.Second))
		ahead := due - time.Since(began)
		if ahead <= 0 {
			return nil
		}
		return sleep.For(ctx, ahead)
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

// Tidy removes unfinished pulls and content without a record, if they have not changed for
// Config.PartKeep, and empty directories. It shrinks the shared file if much of it is free.
func (s *Store) Tidy(ctx context.Context) error {
	dirs, err := os.ReadDir(s.chains)
	if err != nil {
		return err
	}
	for _, d := range dirs {
		if err := s.tidyDir(ctx, filepath.Join(s.chains, d.Name())); err != nil {
			return err
		}
	}
	return s.small.Compact(ctx)
}

func (s *Store) tidyDir(ctx context.Context, dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, idName))
	chain := placement.ChainID(strings.TrimSuffix(string(b), "\n"))
	if err != nil || dirName(chain) != filepath.Base(dir) {
		return nil //nolint:nilerr // not a chain's directory; scan has logged it
	}
	release, err := s.acquire(ctx, chain)
	if err != nil {
		return err
	}
	defer release()
	return s.tidyChain(dir, chain, false)
}

// tidyChain removes files that no record needs from a chain's directory, and the directory
// if only the id is left. If a record has just been dropped, content without a record is
// removed at once, otherwise only when it is old. While there is a writer, nothing is
// removed. The caller holds the chain's semaphore.
func (s *Store) tidyChain(dir string, chain placement.ChainID, dropped bool) error {
	if s.hasWriters(chain) {
		return nil
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return ignoreMissing(err)
	}
	left := 0
	for _, f := range files {
		path := filepath.Join(dir, f.Name())
		sha, isBlob := strings.CutSuffix(f.Name(), blobEnding)
		isPart := strings.HasSuffix(f.Name(), partEnding)
		unused := isBlob && !s.isReferenced(blobName{chain, sha}) && (dropped || s.old(f)) || isPart && s.old(f)
		switch {
		case f.Name() == idName:
		case !unused:
			left++
		default:
			if err := ignoreMissing(os.Remove(path)); err != nil {
				return err
			}
		}
	}
	if left > 0 {
		return nil
	}
	if err := ignoreMissing(os.Remove(filepath.Join(dir, idName))); err != nil {
		return err
	}
	return ignoreMissing(os.Remove(dir))
}

// old reports whether a file has not changed for Config.PartKeep.
func (s *Store) old(f os.DirEntry) bool {
	info, err := f.Info()
	return err == nil && time.Since(info.ModTime()) > s.cfg.PartKeep
}
