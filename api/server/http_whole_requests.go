package server

import (
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

// requireWhole refuses an upload whose headers say that the body is not the content itself, but a
// part or an envelope of it. Storing that body would replace the content.
func requireWhole(h http.Header) error {
	// Content-Range is the standard (RFC 9110, 14.5); clients that resume uploads send the others.
	for _, name := range []string{"Content-Range", "Range", "X-Update-Range", "Upload-Offset"} {
		if len(h.Values(name)) > 0 {
			return api.InvalidField(name, "%s: a part of a content cannot be stored: send all of it, without this header", name)
		}
	}
	if h.Get("Upload-Complete") == "?0" {
		return api.InvalidField("Upload-Complete", "Upload-Complete: a part of a content cannot be stored: send all of it at once")
	}
	kind, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	if kind = strings.TrimSpace(kind); kind == "multipart/form-data" || kind == "multipart/byteranges" {
		return api.InvalidField("Content-Type", "Content-Type: %s is not unpacked: send the content itself as the body, as curl -T does", kind)
	}
	return nil
}
