package runcmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/placement"
)

// proxyFlags are the settings of holdfast proxy.
type proxyFlags struct {
	proxy.Config
	key, listen, admin string
	paths              secure.Paths
	certificates       *secure.Certificates // nil without TLS
	dialer             *trust.Dialer        // for the servers
}

// ProxyCommand returns the command `holdfast proxy`.
func ProxyCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "proxy",
		Short: "Send HTTP requests, websockets and gRPC calls to the owner of their key",
		Long: `Send HTTP requests, event streams, websockets and gRPC calls to the owner of their key. A request
waits while the owner changes, and the first use of a key creates its chain in a pool with chains on
demand. Without --pool, and in a pool with neither slots nor chains on demand, the key is a chain's
id. If no server answers or the pool does not exist yet, the proxy waits before it listens.

The service gets the headers Holdfast-Chain, Holdfast-Key and Holdfast-Owner-Token. If it does not
own the chain, it must answer 421 before it has done anything. A request is sent again after that,
and after a refused connection. If it is a GET, HEAD, OPTIONS or TRACE, or has an Idempotency-Key,
it is also sent again if no answer comes, but only once.

The proxy itself answers 400 without a valid key, 404 for an unknown chain, 503 if no owner answers
in time, 502 if the owner may have processed the request, and 508 if its address leads back here.

If the servers refuse its token, or their certificates stop passing its check, the proxy goes on
with the owners that it knows, and /readyz answers 503. But if its pool has --on-silence stop, the
proxy fails once its token has been refused for 10s.`,
		Example: `  holdfast proxy --pool rooms --key path:2
  holdfast proxy --pool shop --key header:X-Tenant --listen 0.0.0.0:8080 --admin :9100
  holdfast proxy --key host`,
	}
	v := proxyFlags{Config: proxy.Config{BodyMax: 8 << 20, Memory: 256 << 20}}
	f := cmd.Flags()
	f.StringVar(&v.Pool, "pool", "", "`NAME` of the pool whose workers get the requests")
	f.StringVar(&v.key, "key", "", "`PLACE` of the key in a request: header:NAME, path:N (segment N, from 1) or host")
	f.StringVar(&v.listen, "listen", "127.0.0.1:8080", "`HOST:PORT` on which to accept requests")
	f.StringVar(&v.admin, "admin", "", "`HOST:PORT` on which to serve /readyz, /livez and /metrics, without a token")
	f.DurationVar(&v.Wait, "wait", 30*time.Second,
		"`TIME` that a request waits for an owner, and a stopping proxy for requests")
	f.Var((*kit.BytesValue)(&v.BodyMax), "buffer",
		"`SIZE` up to which the body of a request is kept, so that it can be sent again")
	f.Var((*kit.BytesValue)(&v.Memory), "memory",
		"`SIZE` of all requests that wait for an answer; a quarter of it is for kept bodies")
	f.BoolVar(&v.TrustForwarded, "trust-forwarded", false,
		"keep the X-Forwarded headers of callers; only behind another proxy")
	f.StringVar(&v.paths.Cert, "tls-cert", "",
		"`FILE` (PEM) with a certificate: callers then use TLS. Reloaded when it changes")
	f.StringVar(&v.paths.Key, "tls-key", "", "`FILE` (PEM) with its private key")
	f.BoolVar(&v.OwnerTLS, "owner-tls", false,
		"connect to the owners with TLS; the system's authorities and those of --ca are trusted")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		a.Program.QueueOutput(kit.TextLog)
		if err := v.check(f); err != nil {
			return err
		}
		s, err := a.Open(cmd)
		if err != nil {
			return err
		}
		ca, err := a.CAFile(cmd)
		if err != nil {
			return err
		}
		if err := v.loadTLS(ca); err != nil {
			return err
		}
		v.Logger = slog.New(kit.TextLog(a.Program.Stderr))
		// The proxy has a dialer of its own, so that the warnings about TLS go to its log.
		v.dialer, err = trust.NewDialer(s.Dialer.Config(), s.Dialer.File(), func(text string) { v.Logger.Warn(text) })
		if err != nil {
			return kit.Usage("--ca: %w", err)
		}
		// Unlike a session, this client keeps its connections, and not its answers.
		servers := v.dialer.Client(&http.Transport{
			DialContext:         resolve.Dialer(3 * time.Second),
			MaxIdleConnsPerHost: 1024,
			IdleConnTimeout:     90 * time.Second,
		})
		token, _ := a.Program.Env("HOLDFAST_TOKEN")
		c, err := client.New(v.dialer.Configured(s.Addrs),
			client.WithToken(token), client.WithRetry(a.Timeout), client.WithHTTPClient(servers))
		if err != nil {
			return err
		}
		defer c.Close()
		return runProxy(cmd.Context(), a.Program, c, &v)
	}
	return cmd
}

// check parses and checks the flags.
func (v *proxyFlags) check(f *pflag.FlagSet) (err error) {
	if v.key == "" {
		return kit.Usage("--key is missing: give header:NAME, path:N or host")
	}
	if v.Key, err = proxy.ParseKey(v.key); err != nil {
		return kit.Usage("--key: %w", err)
	}
	if _, err := placement.ParsePoolID(v.Pool); err != nil && f.Changed("pool") {
		return kit.Usage("--pool: %w", err)
	}
	if _, _, err := net.SplitHostPort(v.listen); err != nil {
		return kit.Usage("--listen: %q is not HOST:PORT, such as 127.0.0.1:8080 or :8080", v.listen)
	}
	if _, port, _ := net.SplitHostPort(v.admin); v.admin != "" && port == "" {
		return kit.Usage("--admin: %q is not HOST:PORT, such as 127.0.0.1:9100 or :9100", v.admin)
	}
	const memoryMin = 1 << 20
	switch {
	case v.Wait <= 0:
		return kit.Usage("--wait: %v is not positive", v.Wait)
	case (v.paths.Cert == "") != (v.paths.Key == ""):
		return kit.Usage("--tls-cert and --tls-key belong together: give both, or neither")
	case v.Memory < memoryMin:
		return kit.Usage("--memory: it must be at least 1MiB")
	case v.BodyMax <= v.Memory/proxy.BodyShare || !f.Changed("buffer"):
	case f.Changed("memory"):
		return kit.Usage("--buffer: it must not exceed a quarter of --memory, which is for all kept bodies")
	default:
		v.Memory = min(v.BodyMax, 1<<60) * proxy.BodyShare
	}
	return nil
}

// loadTLS reads the certificate for callers, and trusts owners whose certificate is from the cluster's authority.
func (v *proxyFlags) loadTLS(ca string) (err error) {
	if v.paths.Cert != "" {
		if v.certificates, err = secure.LoadHTTP(v.paths); err != nil {
			return kit.Usage("--tls-cert: %w", err)
		}
	}
	if ca != "" {
		v.Authorities = secure.NewAuthorities(ca, true)
		if _, err := v.Authorities.Refresh(); err != nil {
			return kit.Usage("--ca: %w", err)
		}
	}
	return nil
}

// runProxy runs a proxy until ctx ends. It listens only when it knows the owners, but serves its probes
// at once.
func runProxy(ctx context.Context, p *kit.Program, c *client.Client, v *proxyFlags) error {
	waiting := proxy.NewWaiting(v.Logger)
	var parts sync.WaitGroup
	defer parts.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var probesAt string
	if v.admin != "" {
		probes, err := net.Listen("tcp", v.admin)
		if err != nil {
			return fmt.Errorf("%w; choose another address with --admin", err)
		}
		admin := relay.NewServer(waiting, v.Logger)
		defer admin.Close()
		parts.Go(func() { _ = admin.Serve(probes) }) // it ends with Close
		probesAt = fmt.Sprintf("\n/readyz, /livez and /metrics are on http://%s.", probes.Addr())
	}
	server, owners, err := AwaitProxy(ctx, c, v.Config, waiting)
	if err != nil && ctx.Err() != nil {
		return nil //nolint:nilerr // a signal is the normal way to stop
	}
	if err != nil {
		return err
	}
	defer server.Close()
	listener, err := net.Listen("tcp", v.listen)
	if err != nil {
		return fmt.Errorf("%w; choose another address with --listen", err)
	}
	defer listener.Close()
	waiting.End(server)
	if v.Pool != "" {
		parts.Go(func() { FollowPool(ctx, c, v.Pool, server, waiting) })
	}
	scheme := "http"
	if v.certificates != nil {
		scheme = "https"
		listener = tls.NewListener(listener, v.certificates.Public())
		parts.Go(func() { followCertificate(ctx, v.certificates, v.Logger) })
	}
	fmt.Fprintf(p.Stdout, "Listening on %s://%s. The key of a request is %v.\n", scheme, listener.Addr(), v.Key)
	fmt.Fprintln(p.Stdout, owners+probesAt)
	refused := make(chan error, 1)
	parts.Go(func() {
		refused <- v.followCredentials(ctx, c, server)
		stop()
	})
	err = server.Run(ctx, listener, p.Now)
	stop()
	return errors.Join(<-refused, err)
}

// followCredentials reloads the authorities for owners and servers until ctx ends. It returns an error if
// the servers keep refusing the proxy's token, since only a restart gives it another. The proxy outlasts a failed
// TLS check, which package route logs, and any refusal if its owners may work without the servers.
func (v *proxyFlags) followCredentials(ctx context.Context, c *client.Client, server *proxy.Proxy) error {
	var since time.Time
	for sleep.For(ctx, time.Second) == nil {
		if v.Authorities != nil {
			_, _ = v.Authorities.Refresh() // the dialer reads the same file, and warns if it is bad
			v.dialer.Refresh()
		}
		switch err := c.Refused(); {
		case !errors.Is(err, trust.ErrDenied):
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
			v.Logger.Error("the credentials no longer work", "exits_soon", server.OwnersStop.Load(), "error", err)
		case time.Since(since) >= trust.Patience && server.OwnersStop.Load():
			return err
		}
	}
	return nil
}

// followCertificate reloads a certificate when its files change, until ctx ends.
func followCertificate(ctx context.Context, certificates *secure.Certificates, log *slog.Logger) {
	for sleep.For(ctx, time.Second) == nil {
		changed, err := certificates.Refresh()
		if err != nil {
			log.Warn("the new certificate is refused; the old one stays in use", "error", err)
		} else if changed {
			log.Info("reloaded the certificate", "expires", certificates.Expires())
		}
	}
}

// proxyOwners says where a proxy sends requests. Unlike a watch, it fails if no node answers.
func proxyOwners(ctx context.Context, c *client.Client, name string) (string, error) {
	if name == "" {
		_, err := c.Chains(ctx, client.Page{Limit: 1}, client.At(api.Stale))
		return "Each request goes to the owner of the chain whose id is its key.", err
	}
	pool, err := livePool(ctx, c, name)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Each request goes to the worker of pool %s that owns ", name)
	switch {
	case pool.Slots != nil:
		fmt.Fprintf(&text, "its key's slot, one of %d.", *pool.Slots)
	case pool.OnDemand:
		text.WriteString("its key's chain, created on demand.")
	default:
		text.WriteString("the chain whose id is its key.")
	}
	if pool.Workers == 0 {
		text.WriteString("\nThe pool has no worker yet, so requests wait.")
	}
	return text.String(), nil
}
