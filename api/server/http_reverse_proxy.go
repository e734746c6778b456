package server

import (
	"cmp"
	"net/http"
	"strings"
)

// relativeTo returns a reference to a path of this server that is relative to the request. It stays
// right if a proxy serves the node below a path.
func relativeTo(r *http.Request, target string) string {
	up := max(strings.Count(r.URL.EscapedPath(), "/")-1, 0)
	return cmp.Or(strings.Repeat("../", up), "./") + strings.TrimPrefix(target, "/")
}

// redirect sends the client to a path of this server. http.Redirect would make it absolute.
func redirect(w http.ResponseWriter, r *http.Request, target string) {
	w.Header().Set("Location", relativeTo(r, target))
	w.WriteHeader(http.StatusFound)
}

// probeAsGet returns a health check with the method OPTIONS, the default of HAProxy, as a GET.
func probeAsGet(r *http.Request) *http.Request {
	probe := r.URL.Path == "/" || r.URL.Path == "/livez" || r.URL.Path == "/readyz"
	if r.Method != http.MethodOptions || !probe && !isOwns(r.URL.Path) || r.Header.Get("Origin") != "" {
		return r
	}
	get := *r
	get.Method = http.MethodGet
	return &get
}
