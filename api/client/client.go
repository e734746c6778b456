package client

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// DefaultRetry is how long a call is retried without [WithRetry].
const DefaultRetry = 15 * time.Second

// idleMax is how many connections to a node stay open. Each concurrent call needs one, and a node takes
// this many calls at once.
const idleMax = 1024

// Client is a client of one cluster. Create it with [New].
type Client struct {
	addrs []*url.URL
	first atomic.Int64 // index of the address that answered last
	// writer is 1 + the index of the address at which the leader was found, or 0. forwarded counts the writes that
	// have not gone there directly.
	writer, forwarded atomic.Int64
	patience          atomic.Int64 // the time.Duration after which the last caller gave up; 0 = it did not

	mu      sync.Mutex              // guards the elements of checks and probers
	checks  map[subject]*check      // the latest one of each; nil if the client does not check its nodes
	probers map[string]*http.Client // see prober
	choice  resolve.Choice

	http     *http.Client
	token    string
	tls      *tls.Config
	caFile   string
	retry    time.Duration
	refusals *trust.Refusals
}

// Option configures a [Client].
type Option func(*Client)

// WithToken sends a bearer token with every request.
// Blanks, line ends and a byte order mark around it are ignored, so it may be the content of a file.
func WithToken(token string) Option { return func(c *Client) { c.token = textfile.Trim(token) } }

// WithHTTPClient makes the client use h, whose Timeout must be 0: it would interrupt blocking
// reads and event streams. With MaxConnsPerHost, the client leaves a silent node only after 10 s or more.
func WithHTTPClient(h *http.Client) Option { return func(c *Client) { c.http = h } }

// WithTLS sets the TLS configuration, such as the trusted certificate authorities. It has no
// effect together with [WithHTTPClient]. With RootCAs, TLS is tried first, as with [WithCAFile].
func WithTLS(cfg *tls.Config) Option { return func(c *Client) { c.tls = cfg } }

// WithCAFile makes the client trust only the authorities in a PEM file, unless path is "". It reads the file again
// for each new connection, and keeps the last content while the file is missing or invalid.
//
// An address without a scheme is then tried with TLS first. Only if the node answers that it has none, the client
// uses plain HTTP, and warns with [slog.Default]. It cannot be combined with [WithHTTPClient].
func WithCAFile(path string) Option { return func(c *Client) { c.caFile = path } }

// WithRetry limits how long a call is retried; with 0, it tries each address once. Default:
// [DefaultRetry].
func WithRetry(d time.Duration) Option { return func(c *Client) { c.retry = d } }

// New returns a client for the nodes at addrs, such as "http://127.0.0.1:7401" or, behind a proxy,
// "https://example.com/holdfast". It does not connect yet.
func New(addrs []string, opts ...Option) (*Client, error) {
	c := &Client{retry: DefaultRetry, refusals: trust.NewRefusals(len(addrs))}
	for _, o := range opts {
		o(c)
	}
	switch {
	case c.http == nil:
		dialer, err := trust.NewDialer(c.tls, c.caFile, func(text string) { slog.Warn(text) })
		if err != nil {
			return nil, fmt.Errorf("load the CA: %w", err)
		}
		addrs = dialer.Configured(addrs)
		c.http = dialer.Client(&http.Transport{
			DialContext:         resolve.Dialer(3 * time.Second),
			MaxIdleConnsPerHost: idleMax,
			IdleConnTimeout:     90 * time.Second,
		})
	case c.caFile != "":
		return nil, errors.New("both WithCAFile and WithHTTPClient are given: use one of them")
	}
	for _, a := range addrs {
		u, err := parseAddr(a)
		if err != nil {
			return nil, err
		}
		c.addrs = append(c.addrs, u)
	}
	if len(c.addrs) == 0 {
		return nil, errors.New("no address given: use that of at least one node, such as http://127.0.0.1:7401")
	}
	// With a limit of connections, a probe could wait behind the very request that it is sent for.
	transport, ok := c.http.Transport.(*http.Transport)
	limited := ok && transport.MaxConnsPerHost > 0
	if !limited {
		c.checks = map[subject]*check{}
		c.probers = map[string]*http.Client{}
	}
	return c, nil
}

// preferNext makes the next call start with another address than the one that answered last.
func (c *Client) preferNext() { c.demote(int(c.first.Load())) }

// demote takes the preference from an address, if it has it. So concurrent calls that fail there skip no other.
func (c *Client) demote(at int) {
	c.first.CompareAndSwap(int64(at), int64((at+1)%len(c.addrs)))
	c.writer.CompareAndSwap(int64(at)+1, 0)
}

// Close closes idle connections.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, prober := range c.probers {
		prober.CloseIdleConnections()
	}
	clear(c.probers)
}

func parseAddr(a string) (*url.URL, error) {
	s := strings.TrimSpace(a)
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.ContainsAny(s, "?#") {
		return nil, fmt.Errorf("address %q is not of the form http://host:port or http://host:port/path", a)
	}
	u.Path, u.RawPath = strings.TrimRight(u.Path, "/"), strings.TrimRight(u.RawPath, "/")
	return u, nil
}

// NewKey returns a random idempotency key.
func NewKey() string { return rand.Text() }
