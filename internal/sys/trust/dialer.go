package trust

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// redirectsMax is the limit that net/http has by default.
const redirectsMax = 10

// Dialer opens the TLS connections of one client. Create it with [NewDialer].
//
// If a CA is set, it turns an address without a scheme into an https URL for which TLS is optional. Each new
// connection to it begins with a handshake, so a server that gets TLS later never sees the token in clear.
type Dialer struct {
	config      *tls.Config
	file        string
	authorities *secure.Authorities // nil: those of config
	warn        func(text string)

	mu       sync.Mutex
	optional map[string]bool // by host:port; false if the user wrote https
	warned   map[string]bool // by host:port, until a handshake succeeds there
}

// NewDialer returns a dialer that trusts the authorities of a file or, if that is "", those of config, which may be
// nil. It fails if the file is of no use now. warn gets one call at a time.
func NewDialer(config *tls.Config, file string, warn func(text string)) (*Dialer, error) {
	d := &Dialer{
		config: cmp.Or(config, &tls.Config{MinVersion: tls.VersionTLS12}), file: file, warn: warn,
		optional: map[string]bool{}, warned: map[string]bool{},
	}
	if file != "" {
		d.authorities = secure.NewAuthorities(file, false)
		if _, err := d.authorities.Refresh(); err != nil {
			return nil, err
		}
	} else if system := systemFile(); system != "" && d.config.RootCAs == nil {
		d.authorities = secure.NewAuthorities(system, true) // crypto/x509 reads it only once
	}
	return d, nil
}

// systemFile returns the file from which crypto/x509 takes authorities by the user's choice, or "".
func systemFile() string {
	if runtime.GOOS == "darwin" || runtime.GOOS == "windows" {
		return ""
	}
	return os.Getenv("SSL_CERT_FILE")
}

// File returns the file of the authorities if another dialer can read it too, and else "".
func (d *Dialer) File() string {
	if d.file == "" || d.authorities.IsPipe() {
		return ""
	}
	return d.file
}

// Config returns a TLS configuration with the authorities as they were read last.
func (d *Dialer) Config() *tls.Config {
	config := d.config.Clone()
	if d.file != "" {
		config.RootCAs = d.authorities.Pool()
	}
	return config
}

func (d *Dialer) hasCA() bool { return d.file != "" || d.config.RootCAs != nil }

// Configured returns the addresses to use for those that the user has given. Invalid ones stay as they are.
func (d *Dialer) Configured(addresses []string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var urls []string
	for _, address := range addresses {
		u, bare := parse(address)
		switch {
		case u == nil || !d.hasCA():
		case bare:
			address = d.tryTLS(u).String()
		case u.Scheme == "https":
			d.optional[endpoint(u)] = false
		}
		urls = append(urls, address)
	}
	return urls
}

// Learned returns the address to use for one that a server has named. That server may have got TLS since, so TLS
// is tried first, unless the user has set no CA or has written http:// everywhere.
func (d *Dialer) Learned(address string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if u, _ := parse(address); u != nil && u.Scheme == "http" && len(d.optional) > 0 {
		return d.tryTLS(u).String()
	}
	return address
}

// tryTLS returns an https URL for an http one, with the same port. The caller must hold d.mu.
func (d *Dialer) tryTLS(plain *url.URL) *url.URL {
	u := *plain
	u.Scheme = "https"
	u.Host = net.JoinHostPort(plain.Hostname(), cmp.Or(plain.Port(), "80"))
	if _, known := d.optional[endpoint(&u)]; !known {
		d.optional[endpoint(&u)] = true
	}
	return &u
}

// parse returns the URL of an address, or nil. bare reports whether it has no scheme.
func parse(address string) (u *url.URL, bare bool) {
	text := strings.TrimSpace(address)
	bare = !strings.Contains(text, "://")
	if bare {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || strings.ContainsAny(text, "?#") {
		return nil, bare
	}
	return u, bare
}

// endpoint returns the host:port of an https URL.
func endpoint(u *url.URL) string {
	return strings.ToLower(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
}

// Client returns a client that sends over t, whose TLS connections d opens from now on. t needs a DialContext.
func (d *Dialer) Client(t *http.Transport) *http.Client {
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := d.dialTLS(ctx, t, network, address)
		if d.allowsPlain(strings.ToLower(address), err) {
			return t.DialContext(ctx, network, address)
		}
		return conn, err
	}
	return &http.Client{Transport: t, CheckRedirect: d.checkRedirect}
}

func (d *Dialer) dialTLS(ctx context.Context, t *http.Transport, network, address string) (net.Conn, error) {
	raw, err := t.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := d.config.Clone()
	host, _, _ := net.SplitHostPort(address)
	config.ServerName = cmp.Or(config.ServerName, host, "localhost")
	if d.authorities != nil {
		d.Refresh()
		config.RootCAs = d.authorities.Pool()
	}
	if t.TLSHandshakeTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.TLSHandshakeTimeout)
		defer cancel()
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err //nolint:wrapcheck // net/http checks the type
	}
	return conn, nil
}

// Refresh reads the authorities again, as each new connection does, and warns once of a bad file. Like crypto/x509,
// it is silent about a bad SSL_CERT_FILE.
func (d *Dialer) Refresh() {
	if d.authorities == nil {
		return
	}
	_, err := d.authorities.Refresh()
	if err != nil && d.file != "" {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.warn(fmt.Sprintf("cannot use the new CA file, keeping the old one: %v", err))
	}
}

// allowsPlain reports whether a connection may do without TLS, given the outcome of its handshake. Only an answer in
// HTTP shows that a server has no TLS: a reset, a timeout or a bad certificate does not.
func (d *Dialer) allowsPlain(address string, handshake error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if handshake == nil {
		delete(d.warned, address)
	}
	answer, ok := errors.AsType[tls.RecordHeaderError](handshake)
	if !ok || string(answer.RecordHeader[:]) != "HTTP/" || !d.optional[address] {
		return false
	}
	if !d.warned[address] {
		d.warned[address] = true
		d.warn(fmt.Sprintf("%s has no TLS although a CA is set, so requests and their token travel in clear: "+
			"write https:// to forbid that, or http:// to allow it", address))
	}
	return true
}

// checkRedirect keeps a redirect to http:// from exposing the token of a request that began with https.
func (d *Dialer) checkRedirect(next *http.Request, via []*http.Request) error {
	if len(via) >= redirectsMax {
		return fmt.Errorf("stopped after %d redirects", redirectsMax)
	}
	first := via[0].URL
	if first.Scheme != "https" || next.URL.Scheme != "http" {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.optional[endpoint(first)] {
		next.URL = d.tryTLS(next.URL)
	} else {
		next.Header.Del("Authorization")
	}
	return nil
}
