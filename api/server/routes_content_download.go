package server

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"

	"github.com/holdfast-cluster/holdfast/api"
)

// sendContent answers with a content, with a part of it, or that the client has it already.
func (s *Server) sendContent(w http.ResponseWriter, r *http.Request, now resource, read ContentRead) error {
	unchanged, err := exchangeOf(r.Context()).conditions.checkRead(now)
	if err != nil {
		return err
	}
	h, size := w.Header(), read.Content.Size
	h.Set("ETag", now.etag())
	h.Set("Accept-Ranges", "bytes")
	// A cache may keep a content if it asks each time. Compression would weaken the ETag.
	h.Set("Cache-Control", "no-cache, no-transform")
	if unchanged {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	partial := false
	if ifRange := r.Header.Get("If-Range"); r.Method == http.MethodGet && (ifRange == "" || ifRange == now.etag()) {
		if read.Offset, read.Length, partial, err = byteRange(r.Header.Get("Range"), size); err != nil {
			h.Set("Content-Range", fmt.Sprintf("bytes */%d", size))
			return err
		}
	}
	var body io.ReadCloser = http.NoBody
	if r.Method != http.MethodHead && read.Length > 0 {
		if body, err = s.cfg.Content.Open(r.Context(), read); err != nil {
			return err //nolint:wrapcheck // see problem
		}
	}
	defer body.Close()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.FormatInt(read.Length, 10))
	status := http.StatusOK
	if partial {
		status = http.StatusPartialContent
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", read.Offset, read.Offset+read.Length-1, size))
	}
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return nil
	}
	if n, err := io.Copy(w, body); err != nil || n != read.Length {
		panic(http.ErrAbortHandler) // the status is sent, so only a closed connection shows that the body is incomplete
	}
	return nil
}

var rangeForm = regexp.MustCompile(`^(?i:bytes)=[ \t,]*(\d*)-(\d*)[ \t,]*$`)

// byteRange returns the bytes that a Range header selects. Unless it is one valid range of bytes,
// these are all, and partial is false (RFC 9110, 14.2).
func byteRange(text string, size int64) (offset, length int64, partial bool, err error) {
	m := rangeForm.FindStringSubmatch(text)
	if m == nil {
		return 0, size, false, nil
	}
	first, last := m[1], m[2]
	from, _ := strconv.ParseInt(first, 10, 64) // the largest int64 if it is too large
	to, _ := strconv.ParseInt(last, 10, 64)
	switch {
	case first == "" && (last == "" || to > 0 && size == 0), first != "" && last != "" && to < from:
		return 0, size, false, nil
	case first == "": // the last bytes
		from, to = max(size-to, 0), size-1
	case last == "" || to >= size:
		to = size - 1
	}
	if from >= size {
		return 0, 0, false, api.NewProblem(api.RangeUnsatisfiable, "the range %.60q is outside of the %d bytes", text, size)
	}
	return from, to - from + 1, true, nil
}
