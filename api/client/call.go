package client

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// CallOption configures one call.
type CallOption func(*call)

// Meta is the content of an answer's headers. See [WithMeta].
type Meta struct {
	Revision    uint64
	Lineage     string
	KnownLeader bool
	LastContact time.Duration
	Created     bool   // 201
	ETag        string // without quotes
}

// At sets the consistency of a read: [api.Stale], [api.FromLeader] or [api.Linearizable].
func At(consistency string) CallOption {
	return func(c *call) { c.query.Set("consistency", consistency) }
}

// After makes a read wait, at most for the given duration, until the state is newer than the
// revision.
func After(revision uint64, wait time.Duration) CallOption {
	return func(c *call) {
		c.query.Set("revision", strconv.FormatUint(revision, 10))
		c.setWait(wait)
		c.follows = true
	}
}

// Within sets how long the node may wait for a leader. Default: 5 s.
func Within(d time.Duration) CallOption {
	return func(c *call) {
		c.query.Set("timeout", d.String())
		c.timeout += d
	}
}

// Key sets the idempotency key of a write. Default: a random one.
func Key(key string) CallOption {
	return func(c *call) { c.header.Set(api.HeaderIdempotencyKey, key) }
}

// IfGeneration makes a write conditional on the object's generation.
func IfGeneration(generation uint64) CallOption {
	return func(c *call) { c.header.Set("If-Match", `"`+strconv.FormatUint(generation, 10)+`"`) }
}

// IfSHA256 makes a content write conditional on the current content.
func IfSHA256(sum string) CallOption {
	return func(c *call) { c.header.Set("If-Match", `"`+sum+`"`) }
}

// AsOwner sends the token with which this process owns the chain. Content writes need it while
// the chain has an owner, and fail with [api.StaleToken] once another process owns the chain.
// To read what the earlier owners have written, use [After] with the token.
func AsOwner(token uint64) CallOption {
	return func(c *call) { c.header.Set(api.HeaderOwnerToken, strconv.FormatUint(token, 10)) }
}

// CreateOnly makes a write fail if the object exists.
func CreateOnly() CallOption {
	return func(c *call) { c.header.Set("If-None-Match", "*") }
}

// From sets the node whose existing copy becomes the content of the chain that
// [Client.PutChain] creates. It is required if nodes have different copies.
func From(node string) CallOption { return func(c *call) { c.from = node } }

// Verbatim makes [Client.PutChain] store conditions exactly as they are, for a spec that was read from a
// cluster or a backup. Servers of feature level 8 and below always do that, and refuse the option.
func Verbatim() CallOption { return func(c *call) { c.verbatim = true } }

// Restoring marks a [Client.PutChain] as a step of a restore; see [api.ChainPut].
func Restoring() CallOption { return func(c *call) { c.restoring = true } }

// Because sets the reason of a write that has no parameter for it.
func Because(reason string) CallOption {
	return func(c *call) {
		if reason != "" {
			c.query.Set("reason", reason)
		}
	}
}

// WithMeta fills m from the headers of the answer.
func WithMeta(m *Meta) CallOption { return func(c *call) { c.meta = m } }

// call is one request before it is sent.
type call struct {
	method  string
	path    string // escaped
	query   url.Values
	header  http.Header
	body    any           // as JSON; nil: none
	raw     []byte        // in place of body
	timeout time.Duration // for one node to answer
	wait    time.Duration // how long the node may hold back its answer
	meta    *Meta
	from    string // of a PutChain
	at      int    // the address of the last attempt

	peer   func() string // returns the "ip:port" that the last attempt has reached
	leaves int           // how often it has left a node behind a shared address

	verbatim  bool // of a PutChain
	restoring bool // of a PutChain
	once      bool // it is not retried
	ownNode   bool // only the node of the caller can answer it

	follows     bool // it waits for changes, so a long silence is normal
	wantsLeader bool // it is stale, but prefers a node that knows a leader
	steady      bool // its node is checked before it is sent, and not left afterwards
	download    bool // its answer cannot be continued at another node

	answerMax int64 // limit in bytes
}

// defaultTimeout is how long one node may take to answer. It is longer than a node waits for a
// leader.
const defaultTimeout = 10 * time.Second

// Limits of an answer in bytes. A page of 1,000 chains with the largest specs has about 80 MB.
// The assignments of a node come in one answer.
const (
	answerDefault     = 256 << 20
	answerAssignments = 1 << 30
)

func newCall(method, path string, opts []CallOption) *call {
	c := &call{method: method, path: path, query: url.Values{}, header: http.Header{}, timeout: defaultTimeout, answerMax: answerDefault}
	for _, o := range opts {
		o(c)
	}
	return c
}

func (c *call) setWait(wait time.Duration) {
	c.wait = wait
	c.query.Set("wait", wait.String())
	c.timeout += wait
}

// set adds query parameters with non-empty values.
func (c *call) set(pairs ...string) *call {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			c.query.Set(pairs[i], pairs[i+1])
		}
	}
	return c
}

func (c *call) with(body any) *call {
	c.body = body
	return c
}

func (m *Meta) fill(resp *http.Response) {
	if m == nil {
		return
	}
	m.Revision, _ = strconv.ParseUint(resp.Header.Get(api.HeaderRevision), 10, 64)
	m.Lineage = resp.Header.Get(api.HeaderLineage)
	m.KnownLeader = resp.Header.Get(api.HeaderKnownLeader) == "true"
	m.LastContact, _ = time.ParseDuration(resp.Header.Get(api.HeaderLastContact))
	m.Created = resp.StatusCode == http.StatusCreated
	m.ETag = unquote(resp.Header.Get("ETag"))
}

// unquote returns the text of an ETag. A proxy that compresses an answer marks it as weak.
func unquote(etag string) string {
	etag = strings.TrimPrefix(etag, "W/")
	if n := len(etag); n >= 2 && etag[0] == '"' && etag[n-1] == '"' {
		return etag[1 : n-1]
	}
	return etag
}

// segment escapes an id for a path.
func segment(id string) string { return url.PathEscape(id) }
