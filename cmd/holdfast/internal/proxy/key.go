package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Key says where the key of a request is. The zero value means its host.
type Key struct {
	header  string
	segment int // of the path, from 1
}

// ParseKey reads "header:NAME", "path:N" or "host".
func ParseKey(text string) (Key, error) {
	switch kind, arg, _ := strings.Cut(text, ":"); {
	case text == "host":
		return Key{}, nil
	case kind == "header" && strings.EqualFold(arg, "host"):
		return Key{}, errors.New(`write "host" for the header Host`)
	case kind == "header" && httpguts.ValidHeaderFieldName(arg):
		return Key{header: http.CanonicalHeaderKey(arg)}, nil
	case kind == "header":
		return Key{}, fmt.Errorf("%q is not the name of a header, as in header:X-Tenant", arg)
	case kind == "path":
		n, err := strconv.Atoi(arg)
		if err != nil || n < 1 {
			return Key{}, fmt.Errorf("%q is not a number from 1 on: with path:2, the key of /rooms/blue is blue", arg)
		}
		return Key{segment: n}, nil
	}
	return Key{}, fmt.Errorf("%q is not header:NAME, path:N or host", text)
}

// String says in words where the key is.
func (k Key) String() string {
	switch {
	case k.header != "":
		return "the header " + k.header
	case k.segment > 0:
		return fmt.Sprintf("segment %d of the path", k.segment)
	}
	return "the host name"
}

// of returns the key of a request. It refuses one in which the service could see another key.
func (k Key) of(r *http.Request) (key string, err error) {
	switch {
	case k.header != "":
		if n := len(r.Header[k.header]); n > 1 {
			return "", fmt.Errorf("the request has %v %d times: send it once", k, n)
		}
		key = r.Header.Get(k.header)
	case k.segment > 0:
		if key, err = segment(r.URL, k.segment); err != nil {
			return "", err
		}
	default:
		key = strings.ToLower(strings.TrimSuffix((&url.URL{Host: r.Host}).Hostname(), "."))
		if key != "" && slices.Contains(strings.Split(key, "."), "") {
			return "", fmt.Errorf("the host name %q has an empty part", r.Host)
		}
	}
	if key == "" {
		return "", fmt.Errorf("the request has no key: %v is missing or empty", k)
	}
	return key, nil
}

// segment returns segment n of a path, percent-decoded, or "". It refuses a path that common servers would
// divide in another way up to the key, or leave through "..".
func segment(u *url.URL, n int) (string, error) {
	path := u.RawPath // unlike EscapedPath, it keeps %2F also beside characters that should be escaped
	if path == "" {
		path = u.EscapedPath()
	}
	key := ""
	for i, raw := range strings.Split(path, "/") { // the first is empty
		text, _ := url.PathUnescape(raw) // the server has checked it
		switch {
		case hasPart(text, "..") || i <= n && hasPart(text, "."):
			return "", errors.New(`the path has a segment "." or "..", so its key is ambiguous`)
		case 0 < i && i < n && (strings.ContainsAny(text, `/\`) || text == "" && strings.Contains(path, "//")):
			return "", errors.New("the path has an empty segment or an encoded slash before its key, which is ambiguous")
		case i <= n && strings.ContainsAny(raw, `#\`):
			return "", errors.New(`the path has "#" or "\", so its key is ambiguous: percent-encode them`)
		case i == n:
			key = text
		}
	}
	return key, nil
}

// hasPart reports whether a segment has a part that a server may take for a segment of its own: some decode
// before they divide, take a backslash for a slash, or drop what follows a semicolon.
func hasPart(segment, part string) bool {
	for found := range strings.FieldsFuncSeq(segment, func(c rune) bool { return c == '/' || c == '\\' }) {
		if name, _, _ := strings.Cut(found, ";"); name == part {
			return true
		}
	}
	return false
}
