package shard

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// smallBytes is the size of the largest answer that a replica keeps in memory.
const smallBytes = 64 << 10

// answer is the output of the primary's Send, as a replica receives it.
type answer struct {
	resp    *http.Response
	silence *time.Timer // ends the request
	head    []byte      // the first bytes, which are read already
	err     error       // of the primary or the network
}

// Read implements io.Reader for what follows the head. It returns io.EOF only if the answer is complete.
func (a *answer) Read(p []byte) (int, error) {
	if a.err != nil {
		return 0, a.err
	}
	a.silence.Reset(readTimeout)
	defer a.silence.Stop() // the time that the store takes is no silence of the primary
	n, err := a.resp.Body.Read(p)
	if !errors.Is(err, io.EOF) {
		a.err = err
	} else if result := a.resp.Trailer.Get(trailerResult); result != resultOK {
		a.err = errors.New(cmp.Or(result, "the answer is not complete"))
	}
	return n, cmp.Or(a.err, err)
}

func (a *answer) readHead() (err error) {
	a.head, err = io.ReadAll(io.LimitReader(a, smallBytes+1))
	return err
}

// isSmall reports whether the head is the whole answer.
func (a *answer) isSmall() bool { return len(a.head) <= smallBytes }

// stream returns the whole answer, while it arrives.
func (a *answer) stream() io.Reader {
	if a.isSmall() {
		return bytes.NewReader(a.head)
	}
	return io.MultiReader(bytes.NewReader(a.head), a)
}

// spool reads the stream of an answer, and calls use once all of it is on this machine.
func (c *localCopy) spool(a *answer, stream io.Reader, use func(io.Reader) error) error {
	in := &meter{Reader: stream, copy: c}
	if a.isSmall() {
		in.Reader = bytes.NewReader(a.head)
		return use(in)
	}
	file, err := os.Create(filepath.Join(c.dir, incomingFile))
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	size, err := io.Copy(file, in)
	if err != nil {
		return err
	}
	in.Reader = io.NewSectionReader(file, 0, size)
	return use(in)
}

// receiveInPlace passes a spooled answer to the copy's own store. That must never see half of an answer, so not
// even a change of the primary ends its reader early. Nor does it wait for the network in its transaction.
func (r *replica) receiveInPlace(in io.Reader, since uint64) error {
	if err := r.copy.store.Receive(bufio.NewReader(in), since); err != nil {
		return err
	}
	at, err := r.copy.read()
	return cmp.Or(err, checkWrite("Receive", at, r.token, since))
}

// meter records how far a copy has read an answer.
type meter struct {
	io.Reader
	copy  *localCopy
	bytes uint64
}

// Read implements io.Reader.
func (m *meter) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	m.bytes += uint64(n)
	if m.bytes > m.copy.progress.Load() {
		m.copy.progress.Store(m.bytes)
	}
	return n, err
}
