package client

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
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

	http  *http.Client
	token string
	tls   *tls.Config
	retry time.Duration
}

// Option configures a [Client].
type Option func(*Client)

// WithToken sends a bearer token with every request.
// Blanks, line ends and a byte order mark around it are ignored, so it may be the content of a file.
func WithToken(token string) Option { return func(c *Client) { c.token = textfile.Trim(token) } }

// WithHTTPClient makes the client use h, whose Timeout must be 0: it would interrupt blocking
// reads and event streams.
func WithHTTPClient(h *http.Client) Option { return func(c *Client) { c.http = h } }

// WithTLS sets the TLS configuration, such as the trusted certificate authorities. It has no
// effect together with [WithHTTPClient].
func WithTLS(cfg *tls.Config) Option { return func(c *Client) { c.tls = cfg } }

// WithRetry limits how long a call is retried; with 0, it tries each address once. Default:
// [DefaultRetry].
func WithRetry(d time.Duration) Option { return func(c *Client) { c.retry = d } }

// New returns a client for the nodes at addrs, such as "http://127.0.0.1:7401" or, behind a proxy,
// "https://example.com/holdfast". It does not connect yet.
func New(addrs []string, opts ...Option) (*Client, error) {
	c := &Client{retry: DefaultRetry}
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
	for _, o := range opts {
		o(c)
	}
	if c.http == nil {
		c.http = &http.Client{Transport: &http.Transport{
			DialContext:         resolve.Dialer(3 * time.Second),
			TLSClientConfig:     c.tls,
			MaxIdleConnsPerHost: idleMax,
			IdleConnTimeout:     90 * time.Second,
		}}
	}
	return c, nil
}

// preferNext makes the next call start with another address than the one that answered last.
func (c *Client) preferNext() { c.first.Store((c.first.Load() + 1) % int64(len(c.addrs))) }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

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
