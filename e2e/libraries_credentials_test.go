//go:build e2e && linux

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/worker"
)

// gateway is a reverse proxy before the servers whose TLS a scene can change. Its authorities are not the
// cluster's, so a worker that trusts only them cannot turn to the servers themselves.
type gateway struct {
	net.Listener
	trial    *trial
	answered atomic.Int64 // requests over the connections since the last change
	exposed  atomic.Bool  // the token has arrived in clear since the last change
	denial   atomic.Int64 // the status with which the gateway itself answers; 0 = it passes requests on

	mu    sync.Mutex
	greet greeting
	conns []net.Conn
}

// greeting is how a gateway treats a new connection. It returns nil if it has closed it.
type greeting func(net.Conn) net.Conn

func withoutTLS(conn net.Conn) net.Conn { return conn }

// hangingUp reads the first bytes of a connection, answers with a text that is neither TLS nor HTTP, and resets it.
func hangingUp(text string) greeting {
	return func(conn net.Conn) net.Conn {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, text)
		_ = conn.(tapped).Conn.(*net.TCPConn).SetLinger(0)
		return nil
	}
}

// newAuthority returns the file of a new CA, and a greeting with a certificate from it.
func (r *trial) newAuthority() (ca string, greet greeting) {
	r.t.Helper()
	dir := r.t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "holdfast", Nodes: []string{"n1"}, Days: 1}); err != nil {
		r.t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1-key.pem"))
	if err != nil {
		r.t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}}
	return filepath.Join(dir, secure.CAFile), func(conn net.Conn) net.Conn { return tls.Server(conn, config) }
}

func (r *trial) newGateway(greet greeting) *gateway {
	r.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	g := &gateway{Listener: listener, trial: r, greet: greet}
	silent := log.New(io.Discard, "", 0)
	behind := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: r.tls.roots}}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: r.http(1)})
	proxy.Transport = behind
	proxy.ErrorLog = silent
	proxy.ModifyResponse = func(*http.Response) error {
		g.answered.Add(1)
		return nil
	}
	serve := func(w http.ResponseWriter, req *http.Request) {
		status := int(g.denial.Load())
		if status == 0 {
			proxy.ServeHTTP(w, req)
			return
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"code": "sign_in", "detail": "your session has expired", "status": %d}`, status)
		g.answered.Add(1)
	}
	server := &http.Server{Handler: http.HandlerFunc(serve), ErrorLog: silent}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(g) }) // it ends with Close
	r.t.Cleanup(func() {
		server.Close()
		serving.Wait()
		behind.CloseIdleConnections()
	})
	return g
}

func (g *gateway) Accept() (net.Conn, error) {
	for {
		conn, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		g.mu.Lock()
		g.conns = append(g.conns, conn)
		greet := g.greet
		g.mu.Unlock()
		if greeted := greet(tapped{conn, g}); greeted != nil {
			return greeted, nil
		}
	}
}

// tapped is a connection below TLS that looks out for the token.
type tapped struct {
	net.Conn
	gateway *gateway
}

func (c tapped) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte(c.gateway.trial.secret)) {
		c.gateway.exposed.Store(true)
	}
	return n, err
}

// restart closes all connections, as the restart of a server does, and greets the next ones in another way.
func (g *gateway) restart(greet greeting) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, conn := range g.conns {
		conn.Close()
	}
	g.conns = nil
	g.greet = greet
	g.answered.Store(0)
}

// awaitAnswers waits until a client works through the gateway. One answer may be from before a restart.
func (g *gateway) awaitAnswers() {
	g.trial.t.Helper()
	g.trial.eventually(time.Minute, "the client has connected again", func() error {
		if g.answered.Load() < 2 {
			return fmt.Errorf("it has printed:\n%s", g.trial.printed())
		}
		return nil
	})
}

// awaitReturn waits until a puppet owns its chain through the gateway.
func (g *gateway) awaitReturn(p *puppet) {
	g.trial.t.Helper()
	g.awaitAnswers()
	p.owns()
}

// link makes path a symbolic link to target in one step, as Kubernetes updates a secret.
func (r *trial) link(path, target string) {
	r.t.Helper()
	if err := errors.Join(os.Symlink(target, path+".new"), os.Rename(path+".new", path)); err != nil {
		r.t.Fatal(err)
	}
}

// A worker reads its CA again for a new connection. It keeps the last one while the file is missing, empty or half
// written. That holds for both ways to name the file.
func (r *trial) followAuthority() {
	for _, variable := range []string{"HOLDFAST_CACERT", "SSL_CERT_FILE"} {
		oldCA, oldTLS := r.newAuthority()
		newCA, newTLS := r.newAuthority()
		g := r.newGateway(oldTLS)
		file := filepath.Join(r.t.TempDir(), "ca.pem")
		r.link(file, oldCA)
		ann := r.launch(variable, "HOLDFAST_ADDR=https://"+g.Addr().String(), "HOLDFAST_CACERT=", variable+"="+file)
		ann.owns()
		targets := []string{newCA}
		if variable == "HOLDFAST_CACERT" {
			concatFiles(r.t, file+".empty")
			concatFiles(r.t, file+".half", oldCA, newCA)
			whole, _ := os.ReadFile(file + ".half")
			if err := os.Truncate(file+".half", int64(len(whole)-100)); err != nil {
				r.t.Fatal(err)
			}
			targets = append(targets, file+".missing", file+".empty", file+".half")
		}
		for _, target := range targets {
			r.link(file, target)
			g.restart(newTLS)
			g.awaitReturn(ann)
		}
		ann.Kill()
	}
}

// ends checks that a puppet fails, and says why.
func (p *puppet) ends(why string) {
	p.trial.t.Helper()
	p.trial.await(".*("+why+")", 1)
	if code := p.ExitCode(); code != 1 {
		p.trial.t.Errorf("want status 1, got %d and:\n%s", code, p.Output())
	}
}

// A gateway's own problem document neither keeps a worker from joining, nor ends its session. The pool
// continues on silence, so that the end of a lease does not look the same.
func (r *trial) outlastGateway() {
	ca, greet := r.newAuthority()
	g := r.newGateway(greet)
	g.denial.Store(http.StatusUnauthorized)
	ann := r.launch("ann", "HOLDFAST_ADDR=https://"+g.Addr().String(), "HOLDFAST_CACERT="+ca)
	g.awaitAnswers()
	g.denial.Store(0)
	ann.owns()
	g.denial.Store(http.StatusGone)
	g.restart(greet)
	g.awaitAnswers()
	if ann.check() == 0 {
		r.t.Errorf("ann must keep its chain:\n%s", r.printed())
	}
}

// A worker that no longer trusts any server ends, also if one of its servers is down. It does not turn to plain HTTP.
func (r *trial) loseTrust() {
	ca, known := r.newAuthority()
	_, unknown := r.newAuthority()
	g, down := r.newGateway(known), r.newGateway(hangingUp(""))
	ann := r.launch("ann", fmt.Sprintf("HOLDFAST_ADDR=%s,%s", g.Addr(), down.Addr()), "HOLDFAST_CACERT="+ca)
	ann.owns()
	g.restart(unknown)
	ann.ends("trusts none of the servers")
	if g.exposed.Load() || down.exposed.Load() {
		r.t.Error("it has sent its token in clear")
	}
}

// In a pool that continues on silence, a worker that trusts no server keeps its chain, and recovers once its CA is
// put right. One without a chain ends. The first also keeps its chain when its token is revoked.
func (r *trial) continueWithoutTrust() {
	oldCA, oldTLS := r.newAuthority()
	newCA, newTLS := r.newAuthority()
	file := filepath.Join(r.t.TempDir(), "ca.pem")
	r.link(file, oldCA)
	g := r.newGateway(oldTLS)
	env := []string{"HOLDFAST_ADDR=https://" + g.Addr().String(), "HOLDFAST_CACERT=" + file}
	ann := r.launch("ann", env...)
	token := ann.owns()
	cold := r.launch("cold", env...)
	r.awaitWorker("cold", "has renewed its lease", func(w api.Worker) bool { return len(w.Conditions) > 0 })
	g.restart(newTLS)
	r.await(".*(keeping the chains).*trusts none of the servers", 1)
	cold.ends("trusts none of the servers")
	<-time.After(trust.Patience / 3) // ann may have noticed it later
	if ann.check() != token || strings.Count(r.printed(), "ending soon") != 1 {
		r.t.Fatalf("ann must keep its chain, and only cold may announce its end:\n%s", r.printed())
	}
	r.link(file, newCA)
	g.awaitReturn(ann)
	r.revoke()
	r.await(".*(keeping the chains).*the servers refuse this", 1)
	<-time.After(trust.Patience * 4 / 3)
	if ann.check() == 0 {
		r.t.Errorf("ann must keep its chain:\n%s", r.printed())
	}
}

// A proxy that trusts no server is not ready, but keeps routing. It and the command events say why, and recover
// once their CA is put right.
func (r *trial) routeWithoutTrust() {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "served")
	}))
	defer service.Close()
	ctx, stop := context.WithCancel(r.t.Context())
	var owner sync.WaitGroup
	defer owner.Wait()
	defer stop()
	owner.Go(func() {
		err := worker.Run(ctx, worker.Config{
			Servers: []string{"https://" + r.http(1)}, Token: r.secret, CAFile: r.tls.file(1, "ca.pem"),
			Pool: r.pool, Address: service.Listener.Addr().String(), Logger: slog.New(slog.DiscardHandler),
			Own: func(ctx context.Context, o worker.Ownership) error {
				select {
				case <-o.Yield:
				case <-ctx.Done():
				}
				return nil
			},
		})
		if err != nil {
			r.t.Error(err)
		}
	})
	oldCA, oldTLS := r.newAuthority()
	newCA, newTLS := r.newAuthority()
	file := filepath.Join(r.t.TempDir(), "ca.pem")
	r.link(file, oldCA)
	g := r.newGateway(oldTLS)
	for _, args := range [][]string{
		{"proxy", "--pool", r.pool, "--admin", "127.0.0.1:0", "--listen", "127.0.0.1:0", "--key", "host"},
		{"events", "--pool", r.pool},
	} {
		cmd := r.program(args, "HOLDFAST_ADDR=https://"+g.Addr().String(), "HOLDFAST_CACERT="+file)
		procs.Start(r.t, procs.Spec{Cmd: cmd, Log: r.out})
	}
	proxy := r.await(`Listening on (http://[\d.]+:\d+)`, 1)[0]
	probe := r.await(`.*/metrics are on (http://[\d.]+:\d+)`, 1)[0] + "/readyz"
	r.awaitPage(proxy, http.StatusOK, "served")

	g.restart(newTLS)
	r.await(".*(TLS with the servers fails).*unknown authority", 2)
	<-time.After(trust.Patience * 4 / 3)
	r.awaitPage(probe, http.StatusServiceUnavailable, "trusts none of the servers")
	r.awaitPage(proxy, http.StatusOK, "served")

	r.link(file, newCA)
	r.await(".*(TLS with the servers no longer fails)", 2)
	r.awaitPage(probe, http.StatusOK, "ready")
}

// awaitPage waits until a URL answers with a status, and a body that contains a text.
func (r *trial) awaitPage(address string, status int, text string) {
	r.t.Helper()
	r.eventually(time.Minute, address+" says "+text, func() error {
		resp, err := http.Get(address)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != status || !bytes.Contains(body, []byte(text)) {
			return fmt.Errorf("it answers %s: %s", resp.Status, body)
		}
		return nil
	})
}

// A worker whose token is revoked ends.
func (r *trial) loseToken() {
	ann := r.launch("ann")
	ann.owns()
	r.revoke()
	ann.ends("the servers refuse this")
}

// revoke removes the token of the trial from the servers' file.
func (r *trial) revoke() {
	r.t.Helper()
	r.tls.editing.Lock()
	defer r.tls.editing.Unlock()
	file := filepath.Join(r.tls.dir, "tokens.yaml")
	text, err := os.ReadFile(file)
	var kept []byte
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, "{name: "+r.pool+",") {
			kept = append(kept, line...)
		}
	}
	if err := errors.Join(err, os.WriteFile(file+".new", kept, 0o600), os.Rename(file+".new", file)); err != nil {
		r.t.Fatal(err)
	}
}

// With a CA and no scheme, a worker sends its token in clear only to a server that answers in HTTP, and warns.
// Resets and other answers are an outage, which it outlasts. TLS may be turned on and off while it runs.
func (r *trial) tryTLSFirst() {
	const warning = "has no TLS although a CA is set"
	ca, withTLS := r.newAuthority()
	g := r.newGateway(withTLS)
	ann := r.launch("ann", "HOLDFAST_ADDR="+g.Addr().String(), "HOLDFAST_CACERT="+ca)
	ann.owns()
	for _, text := range []string{"", "SSH-2.0-OpenSSH\r\n"} {
		g.restart(hangingUp(text))
		<-time.After(trust.Patience * 2 / 3)
	}
	if g.exposed.Load() || strings.Contains(r.printed(), warning) {
		r.t.Fatalf("it has turned to plain HTTP:\n%s", r.printed())
	}
	g.restart(withoutTLS)
	g.awaitReturn(ann)
	r.await(".*("+warning+")", 1)
	g.restart(withTLS)
	g.exposed.Store(false)
	g.awaitReturn(ann)
	if g.exposed.Load() {
		r.t.Error("it has sent its token in clear to a server that has got TLS")
	}
}

// Eight threads whose calls keep Python's lock for a twentieth of the lease cost no chain. A busy machine may cost
// one for other reasons, so there are several attempts.
func (r *trial) keepInterpreterBusy() {
	ann := r.launch("ann")
	ann.owns()
	ann.tell("busy")
	for range 4 {
		token := ann.owns()
		<-time.After(2 * libraryLease)
		if ann.check() == token {
			return
		}
	}
	r.t.Errorf("it keeps losing its chain:\n%s", r.printed())
}

// The commands run and proxy follow a new CA as the libraries do. Once their token is revoked, they fail their
// probes, and then end.
func (r *trial) changeCredentialsOfCommands() {
	oldCA, oldTLS := r.newAuthority()
	newCA, newTLS := r.newAuthority()
	file := filepath.Join(r.t.TempDir(), "ca.pem")
	r.link(file, oldCA)
	var commands []*procs.Process
	var gateways []*gateway
	for _, args := range [][]string{
		{"run", "--pool", r.pool, "--admin", "127.0.0.1:0", "--", "/bin/sleep", "600"},
		{"proxy", "--pool", r.pool, "--admin", "127.0.0.1:0", "--listen", "127.0.0.1:0", "--key", "host"},
	} {
		g := r.newGateway(oldTLS)
		cmd := r.program(args, "HOLDFAST_ADDR="+g.Addr().String(), "HOLDFAST_CACERT="+file)
		gateways = append(gateways, g)
		commands = append(commands, procs.Start(r.t, procs.Spec{Cmd: cmd, Log: r.out}))
	}
	probes := r.await(`.*/metrics (?:are )?on (http://[\d.]+:\d+)`, len(commands))
	r.await(".*(joined the pool|Listening on)", len(commands))
	r.link(file, newCA)
	for _, g := range gateways {
		g.restart(newTLS)
	}
	for _, g := range gateways {
		g.awaitAnswers()
	}
	r.revoke()
	for _, probe := range probes {
		r.awaitPage(probe+"/readyz", http.StatusServiceUnavailable, "refuse this client")
	}
	r.await("holdfast: .*(the servers refuse this client)", len(commands))
	for _, p := range commands {
		if code := p.ExitCode(); code != 3 {
			r.t.Errorf("want status 3, got %d and:\n%s", code, p.Output())
		}
	}
}
