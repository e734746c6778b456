package filestore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/linger"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Paths of content on the node port.
const (
	contentPath = "/pull/v1/chains/{chain}/content"
	versionPath = contentPath + "/{sha256}"
	proofPath   = versionPath + "/proof"
	checkQuery  = "check" // query parameter of a GET: verify the hash while sending
)

func contentURL(address string, chain placement.ChainID, sha string, query url.Values) string {
	u := url.URL{Scheme: "http", Host: address, Path: "/pull/v1/chains/" + string(chain) + "/content", RawQuery: query.Encode()}
	if sha != "" {
		u.Path += "/" + sha
	}
	return u.String()
}

// problem is the body of an error response.
type problem struct {
	Code   placement.Code `json:"code"`
	Detail string         `json:"detail"`
}

// Handler serves content to other nodes:
//
//	GET    /pull/v1/chains/{chain}/content/{sha256}[?check=1]       the content, with Range and ETag; check=1: OpenToServe
//	GET    /pull/v1/chains/{chain}/content/{sha256}/proof?salt=     SHA-256 of the salt and the content on disk, for [Client.Prove]
//	PUT    /pull/v1/chains/{chain}/content?epoch=&base=[&sha256=]   Receive; returns Stored
//	DELETE /pull/v1/chains/{chain}/content/{sha256}?epoch=&ticket=  Abandon
//	POST   /pull/v1/contents                                        ReceiveMany
//
// It does not authenticate clients, so serve it on the node port only.
func (s *Store) Handler() http.Handler { return s.handler }

func (s *Store) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+versionPath, s.serveGet)
	mux.HandleFunc("GET "+proofPath, s.serveProof)
	mux.HandleFunc("PUT "+contentPath, s.servePut)
	mux.HandleFunc("DELETE "+versionPath, s.serveDelete)
	mux.HandleFunc("POST "+manyPath, s.serveMany)
	return mux
}

func (s *Store) serveGet(w http.ResponseWriter, r *http.Request) {
	sha := r.PathValue("sha256")
	open := s.OpenToServe
	if r.URL.Query().Get(checkQuery) == "" {
		open = s.Open // a pulling node verifies the hash itself
	}
	f, size, err := open(placement.ChainID(r.PathValue("chain")), sha)
	if err != nil {
		writeError(w, err)
		return
	}
	defer f.Close()
	w.Header().Set("ETag", `"`+sha+`"`)
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, f)
	if file, ok := f.(*os.File); ok && size >= bufferBytes {
		DropCached(file) // a repair reads much content once, which must not evict other data
	}
}

func (s *Store) servePut(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	epoch, err := strconv.ParseUint(query.Get("epoch"), 10, 64)
	if err != nil {
		writeError(w, fmt.Errorf("epoch %q is not a number: %w", query.Get("epoch"), ErrMismatch))
		return
	}
	base, err := strconv.ParseUint(query.Get("base"), 10, 64)
	if err != nil {
		writeError(w, fmt.Errorf("base %q is not a number: %w", query.Get("base"), ErrMismatch))
		return
	}
	if r.ContentLength < 0 {
		writeJSON(w, http.StatusLengthRequired, problem{placement.Invalid, "the request has no Content-Length"})
		return
	}
	r, body := linger.Wrap(r)
	control := http.NewResponseController(w)
	stored, err := s.Receive(r.Context(), Upload{
		Chain: placement.ChainID(r.PathValue("chain")), Epoch: placement.Epoch(epoch), Base: placement.Revision(base),
		Size: r.ContentLength, SHA256: query.Get("sha256"),
	}, deadlineReader{r.Body, control, s.cfg.StallAfter})
	if err != nil {
		writeError(w, err)
		if control.SetReadDeadline(time.Now().Add(s.cfg.StallAfter)) == nil { // else a sender could stay for ever
			body.Discard(w, s.cfg.StallAfter)
		}
		return
	}
	writeJSON(w, http.StatusOK, stored)
}

// deadlineReader fails if the sender sends nothing for limit.
type deadlineReader struct {
	body    io.Reader
	control *http.ResponseController
	limit   time.Duration
}

func (d deadlineReader) Read(b []byte) (int, error) {
	// If deadlines are not supported, Read blocks until the connection ends.
	if err := d.control.SetReadDeadline(time.Now().Add(d.limit)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return d.body.Read(b)
}

func (s *Store) serveDelete(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	epoch, err := strconv.ParseUint(query.Get("epoch"), 10, 64)
	if err != nil {
		writeError(w, fmt.Errorf("epoch %q is not a number: %w", query.Get("epoch"), ErrMismatch))
		return
	}
	err = s.Abandon(r.Context(), placement.ChainID(r.PathValue("chain")), placement.Epoch(epoch), r.PathValue("sha256"), query.Get("ticket"))
	if err != nil {
		writeError(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// writeError sends an error with its code and status.
func writeError(w http.ResponseWriter, err error) {
	status, code := http.StatusInternalServerError, placement.NotReady
	switch {
	case errors.Is(err, holder.ErrNoSpace):
		status, code = http.StatusInsufficientStorage, placement.NoSpace
	case errors.Is(err, ErrNotHolder):
		status, code = http.StatusConflict, placement.NotHolder
	case errors.Is(err, ErrMismatch):
		status, code = http.StatusBadRequest, placement.Invalid
	case errors.Is(err, os.ErrNotExist):
		status, code = http.StatusNotFound, placement.NoLiveCopy
	}
	writeJSON(w, status, problem{code, err.Error()})
}

// writeJSON states the length, so that the response is complete before its handler returns.
func writeJSON(w http.ResponseWriter, status int, body any) {
	var b bytes.Buffer
	_ = json.NewEncoder(&b).Encode(body) // only strings and numbers
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(b.Len()))
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // fails only if the client is gone
}
