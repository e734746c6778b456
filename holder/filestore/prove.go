package filestore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// proofsMax bounds the proofs that a node computes at once. Each reads a whole content
	// as fast as the disk allows, so more of them would slow down pulls.
	proofsMax = 2
	saltBytes = 32
	// keepAliveEvery is how often a node sends a byte while it computes a proof.
	keepAliveEvery = time.Second
)

// challenge is a random salt and the proof that is expected for it. It is reused until the
// successor has answered, so asking again does not read the local content again.
type challenge struct {
	salt []byte
	want string
}

// Prove implements [holder.Prover]. The successor must return the hash of a random salt and
// the content, which it reads from its disk. The local content is read first. If it is
// damaged, it is set aside, and the copy may be dropped whatever the successor has.
func (s *Store) Prove(ctx context.Context, c holder.Copy, successor placement.Source) error {
	if c.SHA256 == "" {
		return nil // no content
	}
	if s.cfg.Fetch == nil {
		return errors.New("cannot ask other nodes: Config.Fetch is not set")
	}
	k := key{c.Chain, c.Epoch, c.SHA256}
	pending, err := s.challenge(ctx, k)
	if err != nil || pending == nil {
		return err
	}
	watched, stall, stop := withStallTimeout(ctx, s.cfg.StallAfter)
	defer stop()
	got, err := s.cfg.Fetch.Prove(watched, successor, c.Chain, c.SHA256, pending.salt, stall.restart)
	if err != nil {
		return fmt.Errorf("ask %s at %s for a proof: %w", successor.Node, successor.Address, stallCause(watched, err))
	}
	s.setChallenge(k, nil)
	switch got {
	case pending.want:
		return nil
	case "":
		return fmt.Errorf("%w: %s does not have content %.16s of chain %s", holder.ErrWrongBytes, successor.Node, c.SHA256, c.Chain)
	}
	return fmt.Errorf("%w: the content %.16s of chain %s on %s is damaged", holder.ErrWrongBytes, c.SHA256, c.Chain, successor.Node)
}

// challenge returns the unanswered challenge for a copy, or creates one. It returns nil if
// the local content is missing or damaged.
func (s *Store) challenge(ctx context.Context, k key) (*challenge, error) {
	s.mu.Lock()
	open := s.challenges[k]
	s.mu.Unlock()
	if open != nil {
		return open, nil
	}
	made := &challenge{salt: make([]byte, saltBytes)}
	rand.Read(made.salt)
	b := blobName{k.chain, k.sha}
	sha, proof, err := s.readForProof(ctx, b, made.salt, func() error { return nil })
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, os.ErrNotExist):
		return nil, nil //nolint:nilnil // there is nothing to compare
	case err != nil || sha != b.sha:
		if err := s.scrubBlob(ctx, b, s.readDirect); err != nil || !s.isReferenced(b) {
			return nil, err
		}
		return nil, fmt.Errorf("content %.16s of chain %s could not be read correctly the first time", k.sha, k.chain)
	}
	made.want = proof
	s.setChallenge(k, made)
	return made, nil
}

// setChallenge stores the challenge for a copy, if the copy still exists. nil removes it.
func (s *Store) setChallenge(k key, c *challenge) {
	_, here := s.find(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c == nil || !here {
		delete(s.challenges, k)
		return
	}
	s.challenges[k] = c
}

// readForProof reads content from the disk. It returns its hash, and the hash of salt
// followed by the content. It calls progress for each piece.
func (s *Store) readForProof(ctx context.Context, b blobName, salt []byte, progress func() error) (sha, proof string, err error) {
	disk, size, err := s.openOnDisk(b)
	if err != nil {
		return "", "", err
	}
	defer disk.Close()
	plain, salted := s.NewHash(), s.NewHash()
	salted.Write(salt)
	_, err = copyAndHash(ctx, disk, size, io.MultiWriter(plain, salted), func([]byte) error { return progress() })
	return hex.EncodeToString(plain.Sum(nil)), hex.EncodeToString(salted.Sum(nil)), err
}

// openOnDisk opens a content for reading without the page cache, if the system supports that.
func (s *Store) openOnDisk(b blobName) (_ io.ReadCloser, sizeBytes int64, _ error) {
	r, err := s.lookUp(b)
	if err != nil {
		return nil, 0, err
	}
	if r.small {
		return s.openSmallOnDisk(b)
	}
	f, size, err := s.openBlob(b)
	if err != nil {
		return nil, 0, err
	}
	return newDiskReader(f, size), size, nil
}

// readDirect returns the hash of the content that is on disk.
func (s *Store) readDirect(ctx context.Context, b blobName) (sha string, err error) {
	sha, _, err = s.readForProof(ctx, b, nil, func() error { return nil })
	return sha, err
}

// diskReader reads a file without the page cache if the system supports that, because
// cached data may no longer be on disk. It stops at the file's size, because some file
// systems return an error for a direct read there.
type diskReader struct {
	file   *os.File
	left   int64
	direct bool
}

func newDiskReader(f *os.File, size int64) *diskReader {
	return &diskReader{f, size, setDirect(f, true) == nil}
}

// Close implements io.Closer.
func (d *diskReader) Close() error { return d.file.Close() }

// Read implements io.Reader.
func (d *diskReader) Read(b []byte) (int, error) {
	if d.left <= 0 {
		return 0, io.EOF
	}
	n, err := d.file.Read(b)
	if d.direct && n == 0 && errors.Is(err, syscall.EINVAL) { // the file system's blocks are larger than blockBytes
		if err := setDirect(d.file, false); err != nil {
			return 0, err
		}
		d.direct = false
		n, err = d.file.Read(b)
	}
	d.left -= int64(n)
	return n, err
}

// proofAnswer is the response to a request for a proof. The server sends white space before
// it while it reads, so that the client can distinguish a slow disk from a dead node.
type proofAnswer struct {
	Proof  string `json:"proof"`
	Detail string `json:"detail,omitempty"` // the error, if there is no proof
}

func (s *Store) serveProof(w http.ResponseWriter, r *http.Request) {
	salt, err := hex.DecodeString(r.URL.Query().Get("salt"))
	if err != nil || len(salt) != saltBytes {
		writeError(w, fmt.Errorf("salt must be %d bytes in hexadecimal: %w", saltBytes, ErrMismatch))
		return
	}
	select {
	case s.proofs <- struct{}{}:
		defer func() { <-s.proofs }()
	default:
		writeJSON(w, http.StatusServiceUnavailable, problem{placement.Overloaded, fmt.Sprintf("this node is computing %d proofs already; try again later", proofsMax)})
		return
	}
	b := blobName{placement.ChainID(r.PathValue("chain")), r.PathValue("sha256")}
	control, lastSent := http.NewResponseController(w), time.Time{}
	w.Header().Set("Content-Type", "application/json")
	sha, proof, err := s.readForProof(r.Context(), b, salt, func() error {
		if time.Since(lastSent) < keepAliveEvery {
			return nil
		}
		lastSent = time.Now()
		if _, err := io.WriteString(w, "\n"); err != nil {
			return err
		}
		return control.Flush()
	})
	if err != nil && lastSent.IsZero() {
		writeError(w, err)
		return
	}
	out := proofAnswer{Proof: proof}
	if err != nil {
		out = proofAnswer{Detail: err.Error()}
	}
	if sha != b.sha {
		s.requestScrub(b)
	}
	_ = json.NewEncoder(w).Encode(out) // fails only if the client is gone
}
