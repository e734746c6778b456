package filestore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Pull implements holder.Runner. It uses the content that is on disk already, or reads it
// from the sources, one after the other. Each continues where the last one failed. Content
// is accepted only if its hash and size are right. If the task is ready and its copy is staged,
// Pull records the copy as committed.
func (s *Store) Pull(ctx context.Context, a holder.Assignment) error {
	want := record{Chain: a.Chain, Epoch: a.Epoch, SHA256: a.SHA256()}
	if _, err := placement.ParseChainID(string(a.Chain)); err != nil {
		return err
	}
	if a.Content != nil {
		if err := checkSHA(a.Content.SHA256); err != nil {
			return fmt.Errorf("content of chain %s: %w", a.Chain, err)
		}
		want.Size, want.Base = a.Content.Size, a.Content.Version
	}
	if err := s.refresh(ctx); err != nil {
		return err
	}
	if have, ok := s.find(want.key()); ok && !have.foreign {
		switch ok, err := s.intact(have); {
		case ok && a.Phase == placement.Ready:
			return s.recordCommit(ctx, want)
		case ok || err != nil:
			return err
		}
	}
	defer s.addWriter(a.Chain)()
	if a.Content == nil {
		if err := s.pullEmpty(a); err != nil {
			return err
		}
		return s.commit(ctx, want, nil)
	}
	if other, _ := s.referrer(want.blob()); other.small {
		if content, err := s.small.Get(want.blob().smallKey()); err == nil && sumOf(content) == want.SHA256 {
			return s.commit(ctx, want, &draft{bytes: content}) // held under another epoch
		}
	} else if info, err := os.Stat(s.blobPath(a.Chain, want.SHA256)); err == nil && info.Size() == want.Size {
		return s.commit(ctx, want, nil) // held under another epoch, or left by a pull that a crash interrupted
	}
	return s.pullBytes(ctx, a, want)
}

// openDir creates the chain's directory under its semaphore.
func (s *Store) openDir(ctx context.Context, chain placement.ChainID) error {
	release, err := s.acquire(ctx, chain)
	if err != nil {
		return err
	}
	defer release()
	if err := s.makeChainDir(chain); err != nil {
		return fmt.Errorf("make the directory of chain %s: %w", chain, noSpace(err))
	}
	return nil
}

// pullEmpty returns an error if a copy without content would be made from nothing
// (docs/internals/rules.md#s1).
func (s *Store) pullEmpty(a holder.Assignment) error {
	if a.First || len(a.Sources) > 0 || s.isReferenced(blobName{a.Chain, ""}) {
		return nil
	}
	return fmt.Errorf("chain %s has had copies before, but no source is known", a.Chain)
}

// pullBytes reads the content of a from its sources, and commits it as r.
func (s *Store) pullBytes(ctx context.Context, a holder.Assignment, r record) error {
	done, err := s.lockPart(blobName{a.Chain, r.SHA256})
	if err != nil {
		return err
	}
	defer done()
	p, err := s.openPart(ctx, a)
	if err != nil {
		return err
	}
	defer p.out.close()
	claim, err := s.claimRoom(ctx, r.Size-p.have)
	if err != nil {
		return fmt.Errorf("pull chain %s: %w", a.Chain, err)
	}
	defer claim.release()
	p.wrote = claim.use
	if err := p.fill(ctx, a.Sources); err != nil {
		if errors.Is(err, holder.ErrNoSpace) {
			p.out.remove() // to free space on a full disk
		}
		return fmt.Errorf("pull chain %s: %w", a.Chain, err)
	}
	if err := s.commit(ctx, r, &p.out); err != nil {
		return err
	}
	p.out.remove() // it still exists if an upload has stored the same content meanwhile
	return nil
}

// lockPart makes sure that only one pull writes the part file. The caller calls done.
func (s *Store) lockPart(b blobName) (done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pulling[b] {
		return nil, fmt.Errorf("content %.16s of chain %s is being pulled already", b.sha, b.chain)
	}
	s.pulling[b] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.pulling, b)
	}, nil
}

// removeOtherParts removes what unfinished pulls of other versions have left. A chain that is
// saved all the time would fill the disk with them.
func (s *Store) removeOtherParts(chain placement.ChainID, sha string) error {
	files, err := os.ReadDir(s.chainDir(chain))
	if err != nil {
		return err
	}
	for _, f := range files {
		other, isPart := strings.CutSuffix(f.Name(), partEnding)
		if !isPart || other == sha {
			continue
		}
		done, err := s.lockPart(blobName{chain, other})
		if err != nil {
			continue // it is still being written
		}
		err = os.Remove(s.partPath(chain, other))
		done()
		if err := ignoreMissing(err); err != nil {
			return err
		}
	}
	return nil
}

// part is a pull in progress: the content so far, and its hash.
type part struct {
	store       *Store
	a           holder.Assignment
	out         draft
	sum         hash.Hash
	have        int64
	writeFailed bool          // the file may lack bytes that were hashed, so start again
	wrote       func(n int64) // reduces the claimed space
}

// openPart opens the file that an earlier pull left, or a new one, and hashes it. Small content has
// no file.
func (s *Store) openPart(ctx context.Context, a holder.Assignment) (*part, error) {
	p := &part{store: s, a: a, sum: s.pullThrottle.newHash()}
	p.out.throttle = s.pullThrottle
	if a.Content.Size <= SmallBytes {
		return p, nil
	}
	if err := s.openDir(ctx, a.Chain); err != nil {
		return nil, err
	}
	if err := s.removeOtherParts(a.Chain, a.Content.SHA256); err != nil {
		return nil, fmt.Errorf("pull chain %s: %w", a.Chain, err)
	}
	f, err := os.OpenFile(s.partPath(a.Chain, a.Content.SHA256), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, noSpace(err)
	}
	p.out.file = f
	p.have, err = copyAndHash(ctx, f, a.Content.Size, p.sum, func([]byte) error { return nil })
	if err == nil && p.have > a.Content.Size {
		err = p.reset()
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("read the unfinished pull of chain %s: %w", a.Chain, err)
	}
	return p, nil
}

// reset empties the part.
func (p *part) reset() error {
	p.sum.Reset()
	p.have, p.writeFailed = 0, false
	return p.out.reset()
}

// turnAfter is how long a source may send nothing while another one has not been asked yet.
const turnAfter = 2 * time.Second

// fill asks the sources one after the other until the part is complete and verified. One that is
// silent for a short time is asked again after the others. It stops when the disk is full, since
// another source would not help.
func (p *part) fill(ctx context.Context, sources []placement.Source) error {
	if p.have == p.a.Content.Size && p.verify() == nil {
		return nil
	}
	var errs []error
	queue := slices.Clone(sources)
	for i := 0; i < len(queue); i++ {
		src, patience := queue[i], p.store.cfg.StallAfter
		if i < len(sources) && len(queue) > i+1 {
			patience = min(patience, turnAfter)
		}
		err := p.fetch(ctx, src, patience)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, holder.ErrNoSpace) {
			return err
		}
		if errors.Is(err, errSilent) && patience < p.store.cfg.StallAfter {
			queue = append(queue, src)
			continue
		}
		level := slog.LevelWarn
		if errors.Is(err, os.ErrNotExist) { // mostly it has a newer version, of which this node has not heard yet
			level = slog.LevelDebug
		}
		p.store.log.Log(ctx, level, "cannot read content from a source", "chain", p.a.Chain, "source", src.Node, "bytes", p.have, "error", err)
		errs = append(errs, fmt.Errorf("from %s at %s: %w", src.Node, src.Address, err))
	}
	if len(errs) == 0 {
		return fmt.Errorf("no source is known for content %.16s", p.a.Content.SHA256)
	}
	return errors.Join(errs...)
}

// verify compares the hash of the complete part with the expected one. If it differs, the
// part is emptied, since no byte can be trusted.
func (p *part) verify() error {
	got := hex.EncodeToString(p.sum.Sum(nil))
	if got == p.a.Content.SHA256 {
		return nil
	}
	if err := p.reset(); err != nil {
		return err
	}
	return fmt.Errorf("the content has the hash %.16s, expected %.16s", got, p.a.Content.SHA256)
}

// fetch continues the part from one source. After an error, the next source continues from
// there.
func (p *part) fetch(ctx context.Context, src placement.Source, patience time.Duration) error {
	if p.store.cfg.Fetch == nil {
		return errors.New("cannot read from other nodes: Config.Fetch is not set")
	}
	watched, stall, stop := withStallTimeout(ctx, patience)
	defer stop()
	body, size, err := p.store.cfg.Fetch.Fetch(watched, src, p.a.Chain, p.a.Content.SHA256, p.have)
	if err != nil {
		return stallCause(watched, err)
	}
	defer body.Close()
	if size != p.a.Content.Size {
		return fmt.Errorf("the source has %d bytes, expected %d", size, p.a.Content.Size)
	}
	rest := io.LimitReader(timedReader{body, stall}, p.a.Content.Size-p.have)
	_, err = copyAndHash(watched, rest, p.a.Content.Size-p.have, p.sum, p.append)
	if failed := p.out.finish(err == nil); failed != nil {
		p.writeFailed, err = true, errors.Join(err, noSpace(failed))
	}
	if err != nil {
		if p.writeFailed {
			err = errors.Join(err, p.reset())
		}
		return stallCause(watched, err)
	}
	if p.have < p.a.Content.Size {
		return fmt.Errorf("the response ended after %d of %d bytes: %w", p.have, p.a.Content.Size, io.ErrUnexpectedEOF)
	}
	return p.verify()
}

// append writes b at the end of the part.
func (p *part) append(b []byte) error {
	if _, err := p.out.Write(b); err != nil {
		p.writeFailed = true
		return noSpace(err)
	}
	p.have += int64(len(b))
	p.wrote(int64(len(b)))
	if p.a.Progress != nil {
		p.a.Progress(p.have, p.a.Content.Size)
	}
	return nil
}
