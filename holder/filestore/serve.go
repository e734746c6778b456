package filestore

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"

	"github.com/holdfast-cluster/holdfast/placement"
)

// scrubRequestsMax bounds the contents that wait for an early check. The regular scrub
// finds the others.
const scrubRequestsMax = 16

// Open returns the content of one version for reading. It finds only verified content,
// which stays readable if the copy is dropped meanwhile.
func (s *Store) Open(chain placement.ChainID, sha256 string) (io.ReadSeekCloser, int64, error) {
	b := blobName{chain, sha256}
	r, err := s.lookUp(b)
	if err != nil {
		return nil, 0, err
	}
	if !r.small {
		f, size, err := s.openBlob(b)
		if err != nil {
			return nil, 0, err // not f: a nil *os.File in an interface is not nil
		}
		return f, size, nil
	}
	content, err := s.small.Get(b.smallKey())
	if err == nil && sumOf(content) != sha256 { // before the response begins, so that another copy can be used
		err = errors.New("it is damaged")
	}
	if err != nil {
		s.requestScrub(b)
		return nil, 0, fmt.Errorf("open content %.16s of chain %s: %w", sha256, chain, err)
	}
	return smallContent{bytes.NewReader(content)}, int64(len(content)), nil
}

// lookUp returns a record of a content, or an error that wraps os.ErrNotExist.
func (s *Store) lookUp(b blobName) (record, error) {
	r, ok := s.referrer(b)
	if !ok || b.sha == "" {
		return r, fmt.Errorf("content %.16s of chain %s is not on this node: %w", b.sha, b.chain, os.ErrNotExist)
	}
	return r, nil
}

func (s *Store) openBlob(b blobName) (f *os.File, sizeBytes int64, err error) {
	f, err = os.Open(s.blobPath(b.chain, b.sha))
	if err != nil {
		return nil, 0, fmt.Errorf("open content %.16s of chain %s: %w", b.sha, b.chain, err)
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, 0, fmt.Errorf("open content %.16s of chain %s: %w", b.sha, b.chain, err)
	}
	return f, info.Size(), nil
}

// OpenToServe is like Open, for readers that cannot verify the hash themselves. If a reader
// reads all content from the start and the hash is wrong, the last read returns an error
// instead of data, so damaged content is never served as complete. The content is then
// scrubbed soon. Reads of a part of the content are not verified.
func (s *Store) OpenToServe(chain placement.ChainID, sha string) (io.ReadSeekCloser, int64, error) {
	f, size, err := s.Open(chain, sha)
	if err != nil {
		return nil, 0, err
	}
	return &verifyingReader{ReadSeekCloser: f, store: s, blob: blobName{chain, sha}, size: size, sum: s.NewHash(), whole: true}, size, nil
}

// Suspect makes Run check a content soon, because a reader has found its hash wrong.
func (s *Store) Suspect(chain placement.ChainID, sha256 string) {
	s.requestScrub(blobName{chain, sha256})
}

// requestScrub makes Run check a content soon.
func (s *Store) requestScrub(b blobName) {
	select {
	case s.scrubRequests <- b:
	default:
	}
}

// verifyingReader verifies the hash before it returns the last bytes.
type verifyingReader struct {
	io.ReadSeekCloser
	store *Store
	blob  blobName
	size  int64
	sum   hash.Hash // of the bytes before at
	at    int64
	whole bool // everything has been read from the first byte on
}

// Read implements io.Reader.
func (c *verifyingReader) Read(b []byte) (int, error) {
	n, err := c.ReadSeekCloser.Read(b)
	if !c.whole {
		return n, err
	}
	c.sum.Write(b[:n])
	if c.at += int64(n); n == 0 || c.at < c.size || hex.EncodeToString(c.sum.Sum(nil)) == c.blob.sha {
		return n, err
	}
	c.store.requestScrub(c.blob)
	return 0, fmt.Errorf("the content of chain %s on this disk is damaged: its hash is not %.16s", c.blob.chain, c.blob.sha)
}

// Seek implements io.Seeker.
func (c *verifyingReader) Seek(offset int64, whence int) (int64, error) {
	at, err := c.ReadSeekCloser.Seek(offset, whence)
	c.sum.Reset()
	c.at, c.whole = 0, at == 0 && err == nil
	return at, err
}
