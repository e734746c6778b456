package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// addrDefault is where `holdfast dev` and a node with default flags listen.
const addrDefault = "http://127.0.0.1:7401,http://127.0.0.1:7403,http://127.0.0.1:7405"

// access holds the flags of commands that talk to a cluster.
type access struct {
	p       *program
	addr    string
	ca      string
	output  string
	timeout time.Duration
}

// addTo adds the flags to a command and its subcommands.
func (a *access) addTo(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	f.StringVar(&a.addr, "addr", addrDefault, "`HOST:PORT` or URL of the API of any node, or of several, separated by commas; or set HOLDFAST_ADDR")
	f.StringVar(&a.ca, "ca", "", "`FILE` with the CA certificate of the cluster; or set "+caVariable)
	f.StringVarP(&a.output, "output", "o", "table", "output `FORMAT`: table, wide (more columns, nothing shortened) or json (the response of the API)")
	f.DurationVar(&a.timeout, "timeout", 5*time.Second, "`TIME` to keep trying while no node answers or the cluster has no leader")
}

// session is the connection of one command to a cluster.
type session struct {
	*client.Client
	http   *http.Client
	p      *program
	json   bool
	wide   bool      // all columns, nothing shortened
	answer *recorder // for -o json
	addrs  []string  // as the user gave them
	dialer *trust.Dialer

	anyNode   bool // --consistency stale
	saidStale bool // the user knows that there is no leader
}

// dial returns a client for one node, which tries once.
func (s *session) dial(addr string) (*client.Client, error) {
	token, _ := s.p.env("HOLDFAST_TOKEN")
	addr = s.dialer.Learned(addr)
	return client.New([]string{addr}, client.WithToken(token), client.WithHTTPClient(s.http), client.WithRetry(0))
}

// caFile returns the file with the authorities of the cluster, or "".
func (a *access) caFile(cmd *cobra.Command) (string, error) {
	ca := a.ca
	if value, ok := a.p.env(caVariable); ok && !cmd.Flags().Changed("ca") {
		ca = value
	}
	ca, err := a.p.expandHome(ca)
	if err != nil {
		return "", usage("%s: %w", caVariable, err)
	}
	return ca, nil
}

// open checks the flags and returns a session. It does not connect yet.
func (a *access) open(cmd *cobra.Command) (*session, error) {
	if !slices.Contains([]string{"table", "wide", "json"}, a.output) {
		return nil, usage("--output: %q is not table, wide or json", a.output)
	}
	if a.timeout < 0 {
		return nil, usage("--timeout: %v is negative", a.timeout)
	}
	addr := a.addr
	if value, ok := a.p.env("HOLDFAST_ADDR"); ok && !cmd.Flags().Changed("addr") {
		addr = value
	}
	ca, err := a.caFile(cmd)
	if err != nil {
		return nil, err
	}
	dialer, err := a.p.dialer(ca)
	if err != nil {
		return nil, usage("--ca: %w", err)
	}
	r := &recorder{forTables: a.output != "json", next: &http.Transport{
		DialContext:       resolve.Dialer(3 * time.Second),
		DisableKeepAlives: true,
	}}
	if a.p.network != nil {
		a.p.network(r.next)
	}
	token, _ := a.p.env("HOLDFAST_TOKEN")
	over := dialer.Client(r.next)
	over.Transport = r
	addrs := strings.Split(addr, ",")
	c, err := client.New(dialer.Configured(addrs),
		client.WithToken(token), client.WithRetry(a.timeout), client.WithHTTPClient(over))
	if err != nil {
		return nil, usage("--addr: %w", err)
	}
	consistency := cmd.Flags().Lookup("consistency")
	return &session{
		Client: c, http: over, p: a.p, json: a.output == "json", wide: a.output == "wide", answer: r,
		addrs: addrs, dialer: dialer, anyNode: consistency != nil && consistency.Value.String() == api.Stale,
	}, nil
}

// run returns a RunE that calls do with a session.
func (a *access) run(do func(s *session, cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s, err := a.open(cmd)
		if err != nil {
			return err
		}
		defer s.Close()
		if err = s.resolveNodes(cmd, args); err != nil {
			return s.explainNoLeader(cmd, err)
		}
		if err = do(s, cmd, args); err == nil && cmd.Flags().Lookup("consistency") != nil {
			s.warnIfStale()
		}
		return s.explainNoLeader(cmd, s.namePools(cmd.Context(), nameFlag(cmd, err)))
	}
}

// print writes a table (see [layout]) or, with -o json, the last response of the API.
func (s *session) print(table func(w io.Writer)) error {
	if s.json {
		_, err := fmt.Fprintf(s.p.stdout, "%s\n", bytes.TrimSpace(s.answer.last.Load().Bytes()))
		return err
	}
	return s.p.print(table, s.wide)
}

// print writes a table. If it is wide, no cell is shortened, and lines end only where a
// terminal does.
func (p *program) print(table func(w io.Writer), wide bool) error {
	var text bytes.Buffer
	table(&text)
	width := columns(p.stdout)
	if width == 0 && !wide {
		width = widthPiped
	}
	_, err := io.WriteString(p.stdout, layout(plaintext.Escape(text.String()), width, !wide))
	return err
}

// now returns the cluster time, or 0 if it is not known.
func (s *session) now(ctx context.Context) api.ClusterTime {
	ctx = context.WithValue(ctx, clockRead{}, true)
	status, err := s.Status(ctx)
	if err == nil && status.Leader != nil && status.Leader.Node != status.Node {
		status, err = s.newestStatus(ctx)
	}
	if err != nil {
		return 0
	}
	return max(status.Now, status.ClusterTime, status.LeaderTime)
}

// say is [session.print] with one line of text.
func (s *session) say(format string, args ...any) error {
	return s.print(func(w io.Writer) { fmt.Fprintf(w, format+"\n", args...) })
}

// hint writes a line to stderr, unless the output is JSON.
func (s *session) hint(format string, args ...any) {
	if !s.json {
		fmt.Fprintf(s.p.stderr, format+"\n", args...)
	}
}

// recorder keeps the body of the last JSON response.
type recorder struct {
	next *http.Transport
	last atomic.Pointer[bytes.Buffer]

	forTables bool // see [plaintext.SingleLines]

	leaderless atomic.Bool            // the last successful answer was from a node that knows no leader
	stale      atomic.Pointer[string] // see [staleOf]

	revision atomic.Pointer[string] // of the last answer
	mixed    atomic.Bool            // see [session.drawHidden]
}

// RoundTrip implements http.RoundTripper.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	recorded := req.Context().Value(clockRead{}) == nil
	if recorded && resp.StatusCode < http.StatusBadRequest {
		r.noteRevision(resp.Header)
		r.leaderless.Store(resp.Header.Get(api.HeaderKnownLeader) == "false")
		r.stale.Store(new(staleOf(resp.Header)))
	}
	var body io.Reader = resp.Body
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if recorded && kind == "application/json" {
		kept := new(bytes.Buffer) // one for each, as requests may be concurrent
		r.last.Store(kept)
		body = io.TeeReader(body, kept)
	}
	if r.forTables && (kind == "application/json" || kind == "text/event-stream") {
		body = plaintext.SingleLines(body)
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	return resp, nil
}

// CloseIdleConnections is what [http.Client.CloseIdleConnections] calls.
func (r *recorder) CloseIdleConnections() { r.next.CloseIdleConnections() }

// level adds the flag --consistency, for commands that read.
func level(cmd *cobra.Command) func() client.CallOption {
	f := cmd.Flags().String("consistency", api.FromLeader, "`LEVEL`: how fresh the answer must be: stale (any node answers), leader, or linearizable (the leader first confirms that it still leads)")
	return func() client.CallOption { return client.At(*f) }
}

// reason adds the flag --reason, for commands that change the cluster.
func reason(cmd *cobra.Command) *string {
	return cmd.Flags().String("reason", "", "`TEXT`: why you do this, for the history")
}

// act returns cmd with the flag --reason. do makes one change and returns a sentence
// about it, which is printed.
func (a *access) act(cmd *cobra.Command, do func(ctx context.Context, s *session, args []string, why string) (string, error)) *cobra.Command {
	why := reason(cmd)
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		done, err := do(cmd.Context(), s, args, *why)
		if err != nil {
			return err
		}
		return s.say("%s", done)
	})
	return cmd
}
