package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

const (
	dialTimeout = abandonedMax // the session turns away long before
	// spareTimeout is after how long an unused connection is closed. A refused worker returns on the same one.
	spareTimeout    = retryAfterMax + 5*time.Second
	probeTimeout    = time.Second
	answerBytesMax  = 256 << 20
	problemBytesMax = 64 << 10
	fallbacksMax    = 8
	retryAfterMax   = time.Minute
)

// servers chooses whom to ask, and speaks HTTP. Only the goroutine of the session calls its methods, but
// for post.
type servers struct {
	http   *http.Client
	shared bool // the client is the user's
	path   string
	token  string
	secure bool // a configured server has https://, so no fallback without it is used

	dialer   *trust.Dialer // nil with the user's client
	refusals *trust.Refusals
	choice   resolve.Choice
	peer     func() string // returns the "ip:port" that the last request has reached

	list       []*server // the configured ones, and then the fallbacks; both in random order
	configured int
	at         int      // in list: the one to ask
	named      []string // by the last answer
	last       *reply   // the last one without a list
	requests   sync.WaitGroup
}

// server is one URL. A fallback is one that an answer has named. It may be unreachable from here, so it
// is asked only after it has passed a probe: a request that hangs would cost a good part of the lease.
type server struct {
	url       string
	usable    atomic.Bool
	probing   atomic.Bool
	abandoned context.CancelFunc // ends the last request whose answer no longer counts
}

func newServers(cfg *Config) (*servers, error) {
	s := &servers{
		http: cfg.HTTPClient, shared: cfg.HTTPClient != nil, path: "/v1/pools/" + cfg.Pool + "/sync",
		token: textfile.Trim(cfg.Token), configured: len(cfg.Servers), refusals: trust.NewRefusals(len(cfg.Servers)),
	}
	addresses := cfg.Servers
	if !s.shared {
		log := cfg.Logger
		dialer, err := trust.NewDialer(cfg.TLS, cfg.CAFile, func(text string) { go log.Warn(text) })
		if err != nil {
			return nil, fmt.Errorf("worker: CAFile: %w", err)
		}
		addresses = dialer.Configured(addresses)
		s.dialer = dialer
		s.http = dialer.Client(&http.Transport{
			DialContext: resolve.Dialer(dialTimeout), TLSHandshakeTimeout: dialTimeout,
			IdleConnTimeout: spareTimeout, DisableCompression: true, ReadBufferSize: 1 << 10, WriteBufferSize: 1 << 10,
		})
	}
	for _, i := range rand.Perm(len(addresses)) { // so the workers of a failed server spread evenly, too
		u, err := parseURL(addresses[i])
		if err != nil {
			return nil, fmt.Errorf("worker: Servers: %w", err)
		}
		configured := &server{url: u}
		configured.usable.Store(true)
		s.list = append(s.list, configured)
		s.secure = s.secure || hasTLS(u) && strings.Contains(cfg.Servers[i], "://")
	}
	return s, nil
}

func parseURL(address string) (string, error) {
	s := strings.TrimSpace(address)
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.ContainsAny(s, "?#") {
		return "", fmt.Errorf("address %q is not of the form http://host:port or http://host:port/path", address)
	}
	return strings.TrimRight(u.String(), "/"), nil
}

func hasTLS(url string) bool { return strings.HasPrefix(url, "https:") }

// present returns the server to ask.
func (s *servers) present() *server { return s.list[s.at] }

// learn replaces the fallbacks by the servers that an answer names. The present one stays.
func (s *servers) learn(named []string) {
	if slices.Equal(named, s.named) {
		return
	}
	present := s.present()
	s.named, s.list = named, s.list[:s.configured]
	if s.at >= s.configured {
		s.at, s.list = s.configured, append(s.list, present)
	}
	for _, i := range rand.Perm(len(named)) {
		u, err := parseURL(named[i])
		if err == nil && s.dialer != nil && !s.secure {
			u = s.dialer.Learned(u)
		}
		known := slices.ContainsFunc(s.list, func(known *server) bool { return known.url == u })
		if err == nil && !known && (hasTLS(u) || !s.secure) && len(s.list) < s.configured+fallbacksMax {
			s.list = append(s.list, &server{url: u})
		}
	}
}

// probe finds out in the background which fallbacks can be reached. A probe carries no secret.
func (s *servers) probe(ctx context.Context) {
	for _, fallback := range s.list[s.configured:] {
		if fallback.usable.Load() || fallback.probing.Swap(true) {
			continue
		}
		s.requests.Go(func() {
			defer fallback.probing.Store(false)
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, fallback.url+"/livez", nil)
			if err != nil {
				return
			}
			if resp, err := s.http.Do(req); err == nil {
				_, _ = io.CopyN(io.Discard, resp.Body, problemBytesMax) // so that the connection is kept
				resp.Body.Close()
				fallback.usable.Store(resp.StatusCode == http.StatusOK)
			}
		})
	}
}

// advance makes the next usable server the present one.
func (s *servers) advance() {
	if s.at >= s.configured {
		s.present().usable.Store(false)
	}
	for s.at = (s.at + 1) % len(s.list); !s.present().usable.Load(); {
		s.at = (s.at + 1) % len(s.list)
	}
}

// avoid keeps later requests from the node of the last one, because a name or a TCP balancer may stand for several.
func (s *servers) avoid() {
	s.choice.Avoid(s.peer())
	if s.configured == 1 && s.at == 0 {
		s.http.CloseIdleConnections()
	}
}

// abandon lets a request go on, because ending it would close its connection. To limit their number, it
// ends the one that was abandoned before.
func (s *server) abandon(cancel context.CancelFunc) {
	if s.abandoned != nil {
		s.abandoned()
	}
	s.abandoned = cancel
}

// close waits for all requests, whose context must have ended.
func (s *servers) close() {
	s.requests.Wait()
	if !s.shared {
		s.http.CloseIdleConnections()
	}
}

// reply is the outcome of a request.
type reply struct {
	api.SyncAnswer
	body       []byte
	err        error
	status     int // 0 = there was no answer
	retryAfter time.Duration
}

// post sends one request.
func (s *servers) post(ctx context.Context, to *server, body []byte) *reply {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url+s.path, bytes.NewReader(body))
	if err != nil {
		return &reply{err: err}
	}
	req.Header.Set("Content-Type", "application/json")
	if s.token != "" {
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	resp, err := s.http.Do(req)
	if err != nil {
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // the caller names the server
		}
		return &reply{err: err}
	}
	defer resp.Body.Close()
	r := &reply{status: resp.StatusCode}
	if r.status != http.StatusOK {
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 if there is none
		r.err = s.problemOf(resp)
		r.retryAfter = min(time.Duration(seconds)*time.Second, retryAfterMax)
	} else {
		r.body, r.err = io.ReadAll(io.LimitReader(resp.Body, answerBytesMax))
	}
	return r
}

// decode reads the answer in a reply, and checks that it fits the request. While nothing changes, each answer
// equals the one before.
func (s *servers) decode(in *api.SyncRequest, r *reply) (err error) {
	a := &r.SyncAnswer
	if s.last != nil && bytes.Equal(r.body, s.last.body) {
		*a = s.last.SyncAnswer
	} else if err = json.Unmarshal(r.body, a); err == nil && a.Owned == nil {
		s.last = r
	}
	switch {
	case err != nil || a.Session == 0:
		return errors.New("the answer is not that of a Holdfast server")
	case in.Session == nil:
		return nil
	case a.Session != *in.Session || a.Revision < in.Revision || a.Revision > in.Revision && a.Owned == nil:
		return fmt.Errorf("the answer for session %d at revision %d does not fit the request", a.Session, a.Revision)
	}
	return nil
}

// problemOf reads an error answer.
func (s *servers) problemOf(resp *http.Response) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, problemBytesMax)) // the status is enough
	if p := new(api.Problem); json.Unmarshal(data, p) == nil && p.Code != "" {
		if s.token != "" { // something between here and a server may echo it
			p.Detail = strings.ReplaceAll(p.Detail, s.token, "[token]")
		}
		return p
	}
	if bytes.Contains(data, []byte("HTTP request to an HTTPS server")) { // the text of net/http
		return fmt.Errorf("%w: use the address https://%s", errRequiresTLS, resp.Request.URL.Host)
	}
	return fmt.Errorf("the answer is %s", resp.Status)
}
