// Package ui is a part of a Holdfast node: it has the web page that every node serves at /ui/.
//
// The sources are in src, in TypeScript; dist has what esbuild makes of them, which is
// committed, so that building the program needs nothing but Go. After a change, run `make ui`.
//
// To run a node in your program, use package agent.
package ui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"html"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"
	"time"
)

//go:embed dist
var files embed.FS

// file is a file as it is sent.
type file struct {
	plain, packed []byte // packed: with gzip
	tag           string // of plain, for the ETag
}

// Page serves the page and its files. Create it with [New].
type Page struct {
	files func() map[string]file
}

// New returns a Page, which reads its files when it is first asked.
func New() *Page { return &Page{sync.OnceValue(load)} }

func load() map[string]file {
	all := map[string]file{}
	entries, _ := files.ReadDir("dist") // cannot fail
	for _, e := range entries {
		plain, _ := files.ReadFile("dist/" + e.Name())
		sum := sha256.Sum256(plain)
		all[e.Name()] = file{plain, pack(plain), hex.EncodeToString(sum[:8])}
	}
	return all
}

func pack(plain []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, _ = w.Write(plain)                                 // a buffer never fails
	_ = w.Close()
	return b.Bytes()
}

// typeOf returns the media type of a file, or "" if it is not served by its name.
func typeOf(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".woff2":
		return "font/woff2"
	}
	return ""
}

// File answers with a file of the page. It reports whether there is such a file.
func (p *Page) File(w http.ResponseWriter, r *http.Request, name string) bool {
	f, known := p.files()[name]
	kind := typeOf(name)
	if !known || kind == "" {
		return false
	}
	h := w.Header()
	h.Set("Cache-Control", "no-cache") // ask each time whether the file has changed
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Type", kind)
	body, tag := f.plain, f.tag
	if compress(h, r) {
		body, tag = f.packed, tag+"-gzip"
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
	return true
}

// Index answers with the page itself. Overview is the JSON of an api.Overview, or empty.
func (p *Page) Index(w http.ResponseWriter, r *http.Request, overview string) {
	page := bytes.Replace(p.files()["index.html"].plain, []byte(`data-overview=""`), []byte(`data-overview="`+html.EscapeString(overview)+`"`), 1)
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	if compress(h, r) {
		page = pack(page)
	}
	_, _ = w.Write(page) // the client may be gone
}

// gzipCoding matches gzip in Accept-Encoding, unless its weight is 0.
var gzipCoding = regexp.MustCompile(`(?i)(^|,)\s*gzip\s*(;\s*q=(1|0\.0*[1-9])|,|$)`)

// compress reports whether the client can read gzip, and sets the headers for that.
func compress(h http.Header, r *http.Request) bool {
	h.Add("Vary", "Accept-Encoding")
	if !gzipCoding.MatchString(strings.Join(r.Header.Values("Accept-Encoding"), ",")) {
		return false
	}
	h.Set("Content-Encoding", "gzip")
	return true
}
