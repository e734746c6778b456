package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/placement"
)

func proxyCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "proxy",
		Short: "Send HTTP requests and websockets to the owner of their key",
		Long: `Send HTTP requests, event streams and websockets to the owner of their key. A request waits while
the owner changes, and the first use of a key creates its chain in a pool with chains on demand.
Without --pool, and in a pool with neither slots nor chains on demand, the key is a chain's id.

The service gets the headers Holdfast-Chain, Holdfast-Key and Holdfast-Owner-Token. If it does not
own the chain, it must answer 421 before it has done anything. A request is sent again only after
that, after a refused connection, or if it is a GET, HEAD or OPTIONS or has an Idempotency-Key.

The proxy itself answers 400 without a valid key, 404 for an unknown chain, 503 if no owner answers
in time, and 502 if the owner may have processed the request.`,
		Example: `  holdfast proxy --pool rooms --key path:2
  holdfast proxy --pool shop --key header:X-Tenant --listen 0.0.0.0:8080
  holdfast proxy --key host`,
	}
	cfg := proxy.Config{BodyMax: 8 << 20}
	f := cmd.Flags()
	f.StringVar(&cfg.Pool, "pool", "", "`NAME` of the pool whose workers get the requests")
	key := f.String("key", "", "`PLACE` of the key in a request: header:NAME, path:N (segment N, from 1) or host")
	listen := f.String("listen", "127.0.0.1:8080", "`HOST:PORT` on which to accept requests")
	f.DurationVar(&cfg.Wait, "wait", 30*time.Second, "`TIME` that a request waits for an owner, and a stopping proxy for requests")
	f.Var((*bytesValue)(&cfg.BodyMax), "buffer", "`SIZE` up to which the body of a request is kept, so that it can be sent again")
	f.BoolVar(&cfg.TrustForwarded, "trust-forwarded", false, "keep the X-Forwarded headers of callers; only behind another proxy")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if *key == "" {
			return usage("--key is missing: give header:NAME, path:N or host")
		}
		if cfg.Key, err = proxy.ParseKey(*key); err != nil {
			return usage("--key: %w", err)
		}
		if _, err := placement.ParsePoolID(cfg.Pool); err != nil && f.Changed("pool") {
			return usage("--pool: %w", err)
		}
		if _, _, err := net.SplitHostPort(*listen); err != nil {
			return usage("--listen: %q is not HOST:PORT, such as 127.0.0.1:8080 or :8080", *listen)
		}
		if cfg.Wait <= 0 {
			return usage("--wait: %v is not positive", cfg.Wait)
		}
		s, err := a.open(cmd)
		if err != nil {
			return err
		}
		// Unlike a session, this client keeps its connections, and not its answers.
		token, _ := a.p.env("HOLDFAST_TOKEN")
		c, err := client.New(s.addrs, client.WithToken(token), client.WithTLS(s.answer.next.TLSClientConfig), client.WithRetry(a.timeout))
		if err != nil {
			return err
		}
		defer c.Close()
		return a.p.runProxy(cmd.Context(), c, cfg, *listen)
	}
	return cmd
}

// runProxy runs a proxy until ctx ends. It listens only when it knows the owners.
func (p *program) runProxy(ctx context.Context, c *client.Client, cfg proxy.Config, listen string) error {
	owners, err := proxyOwners(ctx, c, cfg.Pool)
	if err != nil {
		return err
	}
	cfg.Logger = slog.New(slog.NewTextHandler(p.stderr, nil))
	server, err := proxy.Open(ctx, c, cfg)
	if err != nil {
		return err
	}
	defer server.Close()
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("%w; choose another address with --listen", err)
	}
	fmt.Fprintf(p.stdout, "Listening on http://%s. The key of a request is %v.\n%s\n", listener.Addr(), cfg.Key, owners)
	return server.Run(ctx, listener, p.now)
}

// proxyOwners says where a proxy sends requests. Unlike a watch, it fails if no node answers.
func proxyOwners(ctx context.Context, c *client.Client, name string) (string, error) {
	if name == "" {
		_, err := c.Chains(ctx, client.Page{Limit: 1}, client.At(api.Stale))
		return "Each request goes to the owner of the chain whose id is its key.", err
	}
	pool, err := c.Pool(ctx, name, client.At(api.Stale))
	if isCode(err, api.UnknownPool) { // it may have been created just now
		pool, err = c.Pool(ctx, name)
	}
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
