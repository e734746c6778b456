// Tenants is a service with an SQLite database for each tenant. Holdfast decides which node owns
// a tenant, and keeps copies of its database. README.md shows how to use it.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/route"
)

// options are the flags.
type options struct {
	data  string
	sync  bool
	nodes int // of a cluster on this machine
	port  int

	// The options below are for a single node.
	supervised, insecure, voter    bool
	node, listen, api, serve, join string
	tls                            string
	expect, copies                 int
}

func main() {
	var o options
	flag.StringVar(&o.data, "data", "", "`directory` for the data (default: a temporary one)")
	flag.BoolVar(&o.sync, "sync", false, "save each change before it is acknowledged")
	flag.IntVar(&o.nodes, "nodes", 3, "run a cluster of so many nodes on this machine")
	flag.IntVar(&o.port, "port", 7400, "first port of the cluster on this machine")
	flag.StringVar(&o.node, "node", "", "run only one node, with this `name`, and the flags below")
	flag.StringVar(&o.serve, "serve", "127.0.0.1:8001", "`address` for requests")
	flag.StringVar(&o.listen, "listen", "127.0.0.1:7400", "`address` for the other nodes")
	flag.StringVar(&o.api, "http", "127.0.0.1:7401", "`address` of Holdfast's API")
	flag.IntVar(&o.expect, "expect", 1, "`number` of nodes that found the cluster: 1, 3 or 5; 0 joins one")
	flag.StringVar(&o.join, "join", "", "`addresses` of other nodes, separated by commas")
	flag.BoolVar(&o.voter, "voter", true, "the node may vote; false, with -expect 0, for machines that come and go")
	flag.BoolVar(&o.insecure, "insecure", false, "allow a -listen address that other machines can reach, without encryption")
	flag.StringVar(&o.tls, "tls", "", "`directory` that \"holdfast tls init\" has filled: encrypt Holdfast's ports")
	flag.IntVar(&o.copies, "copies", 0, "`number` of copies of each database (default 3, or 1 if -expect is 1)")
	flag.BoolVar(&o.supervised, "supervised", false, "stop when standard input ends, and not at Ctrl-C")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.supervised {
		signal.Ignore(os.Interrupt) // a terminal sends it to all nodes at once
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			stop()
		}()
	}
	run := runCluster
	if o.node != "" {
		run = runNode
	}
	if err := run(ctx, o); err != nil {
		log.Fatal(err)
	}
}

// runNode runs one node until ctx ends.
func runNode(ctx context.Context, o options) error {
	s := &service{name: o.node, sync: o.sync, copies: o.copies, dir: filepath.Join(o.data, "open")}
	if s.copies == 0 {
		s.copies = 3
		if o.expect == 1 {
			s.copies = 1
		}
	}
	// What an earlier process left is older than the saved content, or was never saved.
	if err := errors.Join(os.RemoveAll(s.dir), os.MkdirAll(s.dir, 0o700)); err != nil {
		return err
	}
	var join []string
	if o.join != "" {
		join = strings.Split(o.join, ",")
	}
	cfg := agent.Config{
		Node: o.node, DataDir: filepath.Join(o.data, "holdfast"), BootstrapExpect: o.expect, Join: join, NonVoter: !o.voter,
		Listen: o.listen, HTTP: o.api, Insecure: o.insecure, ServiceAddr: o.serve, ServiceCheck: healthPath, Own: s.own,
	}
	var err error
	if s.client, err = newClient(&cfg, o.tls); err != nil {
		return err
	}
	defer s.client.Close()
	if s.node, err = agent.New(cfg); err != nil {
		return err
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.node.Run(running) }()
	select {
	case <-s.node.Ready():
	case <-ctx.Done():
		stop()
		return <-ended
	case err := <-ended:
		return err
	}
	err = s.listen(ctx, o.serve, ended)
	stop()
	return errors.Join(err, <-ended)
}

// newClient returns a client for the node of cfg. If dir is set, it makes both use the certificates there.
func newClient(cfg *agent.Config, dir string) (*client.Client, error) {
	if dir == "" {
		return client.New([]string{"http://" + cfg.HTTP})
	}
	cfg.TLSCA, cfg.GossipKeyFile = filepath.Join(dir, "ca.pem"), filepath.Join(dir, "gossip.keys")
	cfg.TLSCert, cfg.TLSKey = filepath.Join(dir, cfg.Node+".pem"), filepath.Join(dir, cfg.Node+"-key.pem")
	authority, err := os.ReadFile(cfg.TLSCA)
	if err != nil {
		return nil, fmt.Errorf("-tls: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority) // the agent refuses a file without one
	return client.New([]string{"https://" + cfg.HTTP}, client.WithTLS(&tls.Config{RootCAs: roots}))
}

// listen answers requests until ctx ends or something fails.
func (s *service) listen(ctx context.Context, address string, ended chan error) error {
	directory, err := route.Open(ctx, s.client, route.Options{Prefix: chainPrefix, Enter: s.gate.Enter, Wait: requestMax})
	if err != nil {
		return err
	}
	defer directory.Close()
	s.start(directory)
	server := &http.Server{Addr: address, Handler: s.handler, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err := <-failed:
		return fmt.Errorf("serve requests: %w", err)
	case err := <-ended:
		ended <- err
		return server.Close()
	}
	// First, other nodes become the owners. Until the last request is answered, this one passes
	// requests on to them.
	s.node.Node().YieldOwned(context.Background())
	closing, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	if err := server.Shutdown(closing); err != nil {
		log.Printf("some requests were not finished within %v", stopMax)
		return server.Close()
	}
	return nil
}
