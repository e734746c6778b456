package ui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The whole page takes at most 80 kB on the wire, and asks no other host for anything.
func TestWeight(t *testing.T) {
	page, sum := New(), 0
	for _, name := range []string{"", "main.js", "ui.css", "hf.woff2"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ui/"+name, nil)
		r.Header.Set("Accept-Encoding", "gzip")
		w := httptest.NewRecorder()
		if name == "" {
			page.Index(w, r, "")
		} else if !page.File(w, r, name) {
			t.Fatalf("there is no %s", name)
		}
		t.Logf("%-9s %6d bytes", name, w.Body.Len())
		sum += w.Body.Len()
		for _, address := range []string{"url(http", "url(//", `src="http`, `href="http`, "@import"} {
			if strings.Contains(string(page.files()[name].plain), address) {
				t.Errorf("%s has %s", name, address)
			}
		}
	}
	if sum > 80_000 {
		t.Errorf("the page takes %d bytes, more than 80,000", sum)
	}
}

// Each encoding of a file has its own ETag, which gives 304 also in a list and after a proxy has weakened it.
func TestConditions(t *testing.T) {
	page := New()
	get := func(encodings, tags string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ui/ui.css", nil)
		r.Header = http.Header{"Accept-Encoding": {encodings}, "If-None-Match": {tags}}
		w := httptest.NewRecorder()
		page.File(w, r, "ui.css")
		return w
	}
	tags := `"other", W/` + get("gzip", "").Header().Get("ETag")
	for encodings, want := range map[string]int{"br, gzip": 304, "gzip;q=0.5, br": 304, "gzip;q=0": 200, "": 200} {
		if w := get(encodings, tags); w.Code != want || w.Header().Get("Content-Encoding") != "" {
			t.Errorf("Accept-Encoding: %s: %d with %v, want %d", encodings, w.Code, w.Header(), want)
		}
	}
}
