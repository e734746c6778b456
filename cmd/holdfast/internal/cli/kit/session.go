package kit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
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

// Access holds the flags of commands that talk to a cluster.
type Access struct {
	Program *Program
	Addr    string
	CA      string
	Output  string
	Timeout time.Duration
}

// AddTo adds the flags to a command and its subcommands.
func (a *Access) AddTo(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	f.StringVar(&a.Addr, "addr", addrDefault,
		"`HOST:PORT` or URL of the API of any node, or of several, separated by commas; or set HOLDFAST_ADDR")
	f.StringVar(&a.CA, "ca", "", "`FILE` with the CA certificate of the cluster; or set "+CAVariable)
	f.StringVarP(&a.Output, "output", "o", "table",
		"output `FORMAT`: table, wide (more columns, nothing shortened) or json (the response of the API)")
	f.DurationVar(&a.Timeout, "timeout", 5*time.Second,
		"`TIME` to keep trying while no node answers or the cluster has no leader")
}

// Session is the connection of one command to a cluster.
type Session struct {
	*client.Client
	HTTP    *http.Client
	Program *Program
	JSON    bool
	Wide    bool      // all columns, nothing shortened
	Answer  *Recorder // for -o json
	Addrs   []string  // as the user gave them
	Dialer  *trust.Dialer

	anyNode   bool // --consistency stale
	saidStale bool // the user knows that there is no leader
}

// Dial returns a client that tries each of the nodes once.
func (s *Session) Dial(addrs ...string) (*client.Client, error) {
	token, _ := s.Program.Env("HOLDFAST_TOKEN")
	learned := make([]string, len(addrs))
	for i, addr := range addrs {
		learned[i] = s.Dialer.Learned(addr)
	}
	return client.New(learned, client.WithToken(token), client.WithHTTPClient(s.HTTP), client.WithRetry(0))
}

// AnsweredFirst returns addrs for a further client, from the one that answered last: those before it may be silent.
func (s *Session) AnsweredFirst(addrs []string) []string {
	host := *cmp.Or(s.Answer.host.Load(), new(""))
	at := max(slices.IndexFunc(addrs, func(addr string) bool { return strings.Contains(addr, host) }), 0)
	return slices.Concat(addrs[at:], addrs[:at])
}

// CAFile returns the file with the authorities of the cluster, or "".
func (a *Access) CAFile(cmd *cobra.Command) (string, error) {
	ca := a.CA
	if value, ok := a.Program.Env(CAVariable); ok && !cmd.Flags().Changed("ca") {
		ca = value
	}
	ca, err := a.Program.expandHome(ca)
	if err != nil {
		return "", Usage("%s: %w", CAVariable, err)
	}
	return ca, nil
}

// Open checks the flags and returns a session. It does not connect yet.
func (a *Access) Open(cmd *cobra.Command) (*Session, error) {
	if !slices.Contains([]string{"table", "wide", "json"}, a.Output) {
		return nil, Usage("--output: %q is not table, wide or json", a.Output)
	}
	if a.Timeout < 0 {
		return nil, Usage("--timeout: %v is negative", a.Timeout)
	}
	addr := a.Addr
	if value, ok := a.Program.Env("HOLDFAST_ADDR"); ok && !cmd.Flags().Changed("addr") {
		addr = value
	}
	ca, err := a.CAFile(cmd)
	if err != nil {
		return nil, err
	}
	dialer, err := a.Program.Dialer(ca)
	if err != nil {
		return nil, Usage("--ca: %w", err)
	}
	r := &Recorder{ForTables: a.Output != "json", Next: &http.Transport{
		DialContext:       resolve.Dialer(3 * time.Second),
		DisableKeepAlives: true,
	}}
	if a.Program.Network != nil {
		a.Program.Network(r.Next)
	}
	token, _ := a.Program.Env("HOLDFAST_TOKEN")
	over := dialer.Client(r.Next)
	over.Transport = r
	addrs := strings.Split(addr, ",")
	c, err := client.New(dialer.Configured(addrs),
		client.WithToken(token), client.WithRetry(a.Timeout), client.WithHTTPClient(over))
	if err != nil {
		return nil, Usage("--addr: %w", err)
	}
	consistency := cmd.Flags().Lookup("consistency")
	return &Session{
		Client: c, HTTP: over, Program: a.Program, JSON: a.Output == "json", Wide: a.Output == "wide", Answer: r,
		Addrs: addrs, Dialer: dialer, anyNode: consistency != nil && consistency.Value.String() == api.Stale,
	}, nil
}

// Run returns a RunE that calls do with a session.
func (a *Access) Run(
	do func(s *Session, cmd *cobra.Command, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s, err := a.Open(cmd)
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

// Print writes a table (see [Layout]) or, with -o json, the last response of the API.
func (s *Session) Print(table func(w io.Writer)) error {
	if s.JSON {
		_, err := fmt.Fprintf(s.Program.Stdout, "%s\n", bytes.TrimSpace(s.Answer.Last.Load().Bytes()))
		return err
	}
	return s.Program.Print(table, s.Wide)
}

// Print writes a table. If it is wide, no cell is shortened, and lines end only where a
// terminal does.
func (p *Program) Print(table func(w io.Writer), wide bool) error {
	var text bytes.Buffer
	table(&text)
	width := Columns(p.Stdout)
	if width == 0 && !wide {
		width = WidthPiped
	}
	_, err := io.WriteString(p.Stdout, Layout(plaintext.Escape(text.String()), width, !wide))
	return err
}

// Now returns the cluster time, or 0 if it is not known.
func (s *Session) Now(ctx context.Context) api.ClusterTime {
	ctx = context.WithValue(ctx, clockRead{}, true)
	status, err := s.Status(ctx)
	if err == nil && status.Leader != nil && status.Leader.Node != status.Node {
		status, err = s.NewestStatus(ctx)
	}
	if err != nil {
		return 0
	}
	return max(status.Now, status.ClusterTime, status.LeaderTime)
}

// Say is [Session.Print] with one line of text.
func (s *Session) Say(format string, args ...any) error {
	return s.Print(func(w io.Writer) { fmt.Fprintf(w, format+"\n", args...) })
}

// Hint writes a line to stderr, unless the output is JSON.
func (s *Session) Hint(format string, args ...any) {
	if !s.JSON {
		fmt.Fprintf(s.Program.Stderr, format+"\n", args...)
	}
}

// Recorder keeps the body of the last JSON response.
type Recorder struct {
	Next *http.Transport
	Last atomic.Pointer[bytes.Buffer]

	ForTables bool // see [plaintext.SingleLines]

	Leaderless atomic.Bool            // the last successful answer was from a node that knows no leader
	stale      atomic.Pointer[string] // see [staleOf]
	host       atomic.Pointer[string] // that gave the last successful answer

	revision atomic.Pointer[string] // of the last answer
	mixed    atomic.Bool            // see [Session.drawHidden]
}

// RoundTrip implements http.RoundTripper.
func (r *Recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.Next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	probe := strings.HasSuffix(req.URL.Path, "/readyz") && req.URL.Query().Has("leader") // the client's own
	recorded := req.Context().Value(clockRead{}) == nil && !probe
	if recorded && resp.StatusCode < http.StatusBadRequest {
		r.noteRevision(resp.Header)
		r.host.Store(&req.URL.Host)
		r.Leaderless.Store(resp.Header.Get(api.HeaderKnownLeader) == "false")
		r.stale.Store(new(staleOf(resp.Header)))
	}
	var body io.Reader = resp.Body
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if recorded && kind == "application/json" {
		kept := new(bytes.Buffer) // one for each, as requests may be concurrent
		r.Last.Store(kept)
		body = io.TeeReader(body, kept)
	}
	if r.ForTables && (kind == "application/json" || kind == "text/event-stream") {
		body = plaintext.SingleLines(body)
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	return resp, nil
}

// CloseIdleConnections is what [http.Client.CloseIdleConnections] calls.
func (r *Recorder) CloseIdleConnections() { r.Next.CloseIdleConnections() }

// ConsistencyFlag adds the flag --consistency, for commands that read.
func ConsistencyFlag(cmd *cobra.Command) func() client.CallOption {
	f := cmd.Flags().String("consistency", api.FromLeader, "`LEVEL`: how fresh the answer must be: stale (any node answers), leader, or linearizable (the leader first confirms that it still leads)")
	return func() client.CallOption { return client.At(*f) }
}

// ReasonFlag adds the flag --reason, for commands that change the cluster.
func ReasonFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("reason", "", "`TEXT`: why you do this, for the history")
}

// Act returns cmd with the flag --reason. do makes one change and returns a sentence
// about it, which is printed.
func (a *Access) Act(
	cmd *cobra.Command, do func(ctx context.Context, s *Session, args []string, why string) (string, error),
) *cobra.Command {
	why := ReasonFlag(cmd)
	cmd.RunE = a.Run(func(s *Session, cmd *cobra.Command, args []string) error {
		done, err := do(cmd.Context(), s, args, *why)
		if err != nil {
			return err
		}
		return s.Say("%s", done)
	})
	return cmd
}

// LeaderPatience is how long status waits for a leader before it shows what one node knows.
const LeaderPatience = 2 * time.Second

// NewestStatus returns the leader's status. Without a leader, it falls back to any node.
func (s *Session) NewestStatus(ctx context.Context) (*api.ClusterStatus, error) {
	status, err := s.Status(ctx, client.At(api.FromLeader), client.Within(LeaderPatience))
	if IsNoLeader(err) {
		return s.Status(ctx, client.At(api.Stale))
	}
	return status, err
}

// PrintValue prints a result that is not a response of the API. No cell is shortened.
func (s *Session) PrintValue(result any, table func(io.Writer)) error {
	if s.JSON {
		return json.NewEncoder(s.Program.Stdout).Encode(result)
	}
	return s.Program.Print(table, true)
}

// staleOf returns how far an answer can be trusted, or "" if fully. An older server only tells whether it
// knows a leader.
func staleOf(h http.Header) string {
	if h.Get(api.HeaderKnownLeader) == "false" {
		return cmp.Or(h.Get(api.HeaderStale), api.StaleUnconfirmed)
	}
	return h.Get(api.HeaderStale)
}

// Stale returns [staleOf] the last answer.
func (s *Session) Stale() string { return *cmp.Or(s.Answer.stale.Load(), new("")) }
