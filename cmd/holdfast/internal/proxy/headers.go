package proxy

import (
	"hash/maphash"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

// ours are the headers that only the proxy may set.
var ours = []string{ //nolint:gochecknoglobals // never changes
	api.HeaderChain, api.HeaderKey, api.HeaderOwnerToken, api.HeaderForwarded,
	"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",
}

// reserved reports whether a service could take a header for one of ours, or for that of the key.
func (p *Proxy) reserved(name string) bool {
	return sameName(name, p.cfg.Key.header) || slices.ContainsFunc(ours, func(s string) bool { return sameName(name, s) })
}

// sameName reports whether two headers get the same name in CGI, and so in PHP, Ruby and Python.
func sameName(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if inCGI(a[i]) != inCGI(b[i]) {
			return false
		}
	}
	return true
}

func inCGI(c byte) byte {
	switch {
	case 'a' <= c && c <= 'z':
		return c - 'a' + 'A'
	case 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		return c
	}
	return '_'
}

// rewrite sets the headers for the owner. Package route adds chain, key and token.
func (p *Proxy) rewrite(out, in *http.Request) {
	q := requestOf(in)
	out.URL.Scheme = "" // the owner's address decides
	if q.body != nil {
		out.Body = in.Body // without the wrapper that ignores Close
	}
	header := out.Header
	for name := range header {
		if p.reserved(name) {
			delete(header, name)
		}
	}
	if p.cfg.TrustForwarded {
		header["X-Forwarded-For"] = in.Header["X-Forwarded-For"]
	}
	(&httputil.ProxyRequest{In: in, Out: out}).SetXForwarded()
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto", "Forwarded"} {
		if values := in.Header[name]; values != nil && p.cfg.TrustForwarded {
			header[name] = values
		}
	}
	if p.cfg.Key.header != "" {
		header[p.cfg.Key.header] = []string{q.key} // also if Connection names it
	}
	// A service with route's Forward then refuses what is not its own, so that the token stays true.
	header[api.HeaderForwarded] = []string{"proxy"}
	header["Via"] = append(header["Via"], strings.TrimPrefix(in.Proto, "HTTP/")+" "+q.pseudonym)
	if hops, ok := hopsLeft(in); ok {
		header.Set("Max-Forwards", strconv.FormatUint(hops-1, 10))
	}
}

// pseudonym names this proxy in the header Via. It differs from key to key, because a service may pass the
// headers of one request on to that for another key, which is no loop.
func (p *Proxy) pseudonym(key string) string {
	return "holdfast-" + strconv.FormatUint(maphash.String(p.seed, key), 36)
}

// hasPassed reports whether a request has been here before (RFC 9110, section 7.6.3).
func hasPassed(r *http.Request, pseudonym string) bool {
	return slices.ContainsFunc(r.Header["Via"], func(via string) bool { return strings.Contains(via, pseudonym) })
}

// hopsLeft returns the header Max-Forwards, if it counts (RFC 9110, section 7.6.2).
func hopsLeft(r *http.Request) (uint64, bool) {
	if r.Method != http.MethodOptions && r.Method != http.MethodTrace {
		return 0, false
	}
	hops, err := strconv.ParseUint(r.Header.Get("Max-Forwards"), 10, 64)
	return hops, err == nil
}

// passTrailers gives a copy of a request trailers of its own, without the reserved names. The result fills them
// in; call it at the end of the body.
func (p *Proxy) passTrailers(r *http.Request) func() {
	received := r.Trailer
	passed := http.Header{}
	for name := range received {
		if !p.reserved(name) {
			passed[name] = nil
		}
	}
	r.Trailer = passed
	return func() {
		for name := range passed {
			passed[name] = received[name]
		}
	}
}
