package filestore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Upload describes content that a client uploads to this node.
type Upload struct {
	Chain placement.ChainID
	Epoch placement.Epoch    // under which this node holds the chain
	Base  placement.Revision // the content version that it replaces, 0 = none
	Size  int64
	// SHA256 is verified if the sender knows it. "" = not known.
	SHA256 string
}

// Stored confirms that a node has the content on its disk. The commit names Incarnation and
// Epoch (docs/internals/rules.md#s3).
type Stored struct {
	Incarnation placement.Incarnation `json:"incarnation"`
	Epoch       placement.Epoch       `json:"epoch"`
	SHA256      string                `json:"sha256"`
	Size        int64                 `json:"size"`
	Ticket      string                `json:"ticket"` // for Abandon
}

// ErrNotHolder is wrapped if this node does not hold the chain under the epoch of an
// upload.
var ErrNotHolder = errors.New(string(placement.NotHolder))

// ErrMismatch is wrapped if a request is invalid, or if the content does not match it.
var ErrMismatch = errors.New("the request is invalid or does not match the content")

// Receive stores uploaded content beside the existing versions, verified and synced. It
// stays until it is abandoned, or dropped after the chain has moved past its base.
func (s *Store) Receive(ctx context.Context, u Upload, body io.Reader) (_ Stored, err error) {
	incarnation, err := s.checkUpload(u)
	if err == nil {
		err = s.refresh(ctx)
	}
	if err != nil {
		return Stored{}, err
	}
	claim, err := s.claimRoom(ctx, u.Size)
	if err != nil {
		return Stored{}, fmt.Errorf("store content of chain %s: %w", u.Chain, err)
	}
	defer claim.release()
	doneWriting := s.addWriter(u.Chain)
	defer func() {
		if doneWriting(); err != nil {
			err = errors.Join(err, s.tidyDir(context.WithoutCancel(ctx), s.chainDir(u.Chain)))
		}
	}()
	content, err := s.newDraft(ctx, u)
	if err != nil {
		return Stored{}, err
	}
	defer content.remove()
	defer content.close()
	sha, err := s.spool(ctx, u, body, content, claim)
	if err != nil {
		return Stored{}, fmt.Errorf("store content of chain %s: %w", u.Chain, noSpace(err))
	}
	// The transfer may have taken long, so check again that the node has this epoch.
	if again, err := s.checkUpload(u); err != nil || again != incarnation {
		return Stored{}, errors.Join(fmt.Errorf("the assignment of chain %s changed during the upload: %w", u.Chain, ErrNotHolder), err)
	}
	r := record{Chain: u.Chain, Epoch: u.Epoch, SHA256: sha, Size: u.Size, Staged: true, Base: u.Base}
	ticket, err := s.stage(ctx, r, content)
	if err != nil {
		return Stored{}, err
	}
	return Stored{Incarnation: incarnation, Epoch: u.Epoch, SHA256: sha, Size: u.Size, Ticket: ticket}, nil
}

func (s *Store) checkUpload(u Upload) (placement.Incarnation, error) {
	if _, err := placement.ParseChainID(string(u.Chain)); err != nil {
		return 0, fmt.Errorf("%w: %w", err, ErrMismatch)
	}
	if u.Size < 0 {
		return 0, fmt.Errorf("invalid size of %d bytes: %w", u.Size, ErrMismatch)
	}
	if s.cfg.Accept == nil {
		return 0, fmt.Errorf("this node does not accept content: %w", ErrNotHolder)
	}
	incarnation, err := s.cfg.Accept(u.Chain, u.Epoch)
	if err != nil {
		return 0, fmt.Errorf("chain %s, epoch %d: %w: %w", u.Chain, u.Epoch, ErrNotHolder, err)
	}
	return incarnation, nil
}

// newDraft returns a draft for an upload. The caller closes and removes it.
func (s *Store) newDraft(ctx context.Context, u Upload) (*draft, error) {
	d := &draft{steadyWriter: steadyWriter{throttle: s.throttle}}
	if u.Size <= SmallBytes {
		return d, nil
	}
	err := s.openDir(ctx, u.Chain)
	if err != nil {
		return nil, err
	}
	if d.file, err = os.CreateTemp(s.chainDir(u.Chain), "put-*"+tmpEnding); err != nil {
		return nil, fmt.Errorf("store content of chain %s: %w", u.Chain, noSpace(err))
	}
	return d, nil
}

// spool writes the body to a draft, verifies it, and returns its hash. The draft is not synced.
func (s *Store) spool(ctx context.Context, u Upload, body io.Reader, out *draft, claim *spaceClaim) (sha string, err error) {
	sum := s.NewHash()
	n, err := copyAndHash(ctx, io.LimitReader(body, u.Size+1), u.Size, sum, func(b []byte) error {
		claim.use(int64(len(b)))
		_, err := out.Write(b)
		return err
	})
	err = errors.Join(err, out.finish(err == nil))
	sha = hex.EncodeToString(sum.Sum(nil))
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), err == nil && n != u.Size:
		return "", fmt.Errorf("received %d bytes, expected %d: %w", n, u.Size, ErrMismatch)
	case err != nil:
		return "", err
	case u.SHA256 != "" && u.SHA256 != sha:
		return "", fmt.Errorf("the received content has the hash %.16s, expected %.16s: %w", sha, u.SHA256, ErrMismatch)
	}
	return sha, nil
}

// stage commits uploaded content. If a record of the same content exists, it gets the newer
// base, so that it is not superseded while this upload may still be committed. This upload
// cannot abandon such a record, and a foreign one stays foreign.
func (s *Store) stage(ctx context.Context, r record, content *draft) (ticket string, err error) {
	release, err := s.acquire(ctx, r.Chain)
	if err != nil {
		return "", err
	}
	defer release()
	old, had := s.find(r.key())
	if had && old.Staged {
		r.Base = max(r.Base, old.Base)
	}
	r.foreign = old.foreign
	r.origin = old.origin
	if err := s.commitLocked(r, content); err != nil {
		return "", fmt.Errorf("record the content of chain %s: %w", r.Chain, noSpace(err))
	}
	ticket = rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !had:
		s.tickets[r.key()] = map[string]bool{ticket: true}
	case s.tickets[r.key()] != nil:
		s.tickets[r.key()][ticket] = true
	}
	return ticket, nil
}

// Abandon removes what an upload stored, after its commit was refused for good. Content
// stays if it was there before the upload, if another upload has stored it too, or if the
// ticket is from an earlier process.
func (s *Store) Abandon(ctx context.Context, chain placement.ChainID, epoch placement.Epoch, sha256, ticket string) error {
	release, err := s.acquire(ctx, chain)
	if err != nil {
		return err
	}
	defer release()
	k := key{chain, epoch, sha256}
	r, here := s.find(k)
	if !here || !s.lastTicket(k, ticket) {
		return nil
	}
	if err := s.dropLocked(r); err != nil {
		return fmt.Errorf("abandon content %.16s of chain %s: %w", sha256, chain, err)
	}
	return nil
}

// lastTicket removes a ticket, and reports whether it was the last one.
func (s *Store) lastTicket(k key, ticket string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	tickets := s.tickets[k]
	if !tickets[ticket] {
		return false
	}
	delete(tickets, ticket)
	return len(tickets) == 0
}
