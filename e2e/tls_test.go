//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// security has the certificates, gossip keys and tokens of a cluster. Each node has a
// directory, as if on its own machine, with files made by `holdfast tls init`. All share
// one file of tokens. nil = no TLS and no tokens.
type security struct {
	dir    string
	tokens map[api.Role]string
	roots  *x509.CertPool // trusted by the clients

	editing sync.Mutex // the file of tokens
}

func (c *security) file(i int, file string) string {
	return filepath.Join(c.dir, fmt.Sprintf("own%d", i), file)
}

func (c *security) flags(i int) []string {
	if c == nil {
		return nil
	}
	return []string{
		"--tls-ca", c.file(i, "ca.pem"), "--tls-cert", c.file(i, "cert.pem"), "--tls-key", c.file(i, "key.pem"),
		"--gossip-key-file", c.file(i, "gossip.keys"), "--auth-file", filepath.Join(c.dir, "tokens.yaml"),
	}
}

func (c *security) scheme() string {
	if c == nil {
		return "http"
	}
	return "https"
}

func (c *security) options() []client.Option {
	if c == nil {
		return nil
	}
	return []client.Option{client.WithTLS(&tls.Config{RootCAs: c.roots}), client.WithToken(c.tokens[api.RoleAdmin])}
}

// run runs a command with additional environment variables.
func run(t *testing.T, env []string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.Command(binary(t), args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	return out.String(), errs.String(), err
}

// initTLS creates the TLS files of three nodes. It uses the authority in the directory if
// there is one.
func initTLS(t *testing.T, dir string) string {
	t.Helper()
	if _, errs, err := run(t, nil, "tls", "init", "--dir", dir, "--cluster", "holdfast", "--nodes", "n1,n2,n3"); err != nil {
		t.Fatal(errs)
	}
	return dir
}

// concatFiles writes the contents of the files from into the file to. Like an operator's
// copy, this is not atomic.
func concatFiles(t *testing.T, to string, from ...string) {
	t.Helper()
	var text []byte
	for _, path := range from {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, b...)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, text, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// prepareSecure prepares three nodes with TLS, and a token for each role. first is the
// directory of the TLS files.
func prepareSecure(t *testing.T) (m *machines, first string) {
	t.Helper()
	dir := t.TempDir()
	c := &security{dir: dir, tokens: map[api.Role]string{}, roots: x509.NewCertPool()}
	first = initTLS(t, filepath.Join(dir, "first"))
	var list string
	for _, role := range []api.Role{api.RoleRead, api.RoleOperate, api.RoleAdmin} {
		entry, errs, err := run(t, nil, "token", "new", "--name", "the-"+string(role), "--role", string(role))
		_, token, found := strings.Cut(strings.TrimSpace(errs), "HOLDFAST_TOKEN=")
		if err != nil || !found {
			t.Fatalf("%v: %s", err, errs)
		}
		list += entry
		c.tokens[role] = token
	}
	if err := os.WriteFile(filepath.Join(dir, "tokens.yaml"), []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}
	m = prepare(t, dir, 3)
	m.tls = c
	for i := 1; i <= m.count; i++ {
		concatFiles(t, c.file(i, "ca.pem"), filepath.Join(first, "ca.pem"))
		m.certify(i, first)
		concatFiles(t, c.file(i, "gossip.keys"), filepath.Join(first, "gossip.keys"))
	}
	m.trust(first)
	return m, first
}

// certify gives a node its certificate from the directory set.
func (m *machines) certify(i int, set string) {
	m.t.Helper()
	node := filepath.Join(set, fmt.Sprintf("n%d", i))
	concatFiles(m.t, m.tls.file(i, "cert.pem"), node+".pem")
	concatFiles(m.t, m.tls.file(i, "key.pem"), node+"-key.pem")
}

// trust makes the clients trust the authority in the directory set, too.
func (m *machines) trust(set string) {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(set, "ca.pem"))
	if err != nil || !m.tls.roots.AppendCertsFromPEM(text) {
		m.t.Fatalf("%v: %s", err, text)
	}
}

// reloads returns how often a node has logged that it uses new files.
func (m *machines) reloads(i int) int {
	log, err := os.ReadFile(m.log(i))
	if err != nil {
		m.t.Fatal(err)
	}
	return strings.Count(string(log), "using a new certificate") + strings.Count(string(log), "using new gossip keys")
}

// rollOut changes something on one node after the other, and waits each time until the node
// uses the new files.
func (m *machines) rollOut(change func(i int)) {
	m.t.Helper()
	for i := 1; i <= m.count; i++ {
		before := m.reloads(i)
		change(i)
		m.eventually(time.Minute, fmt.Sprintf("n%d uses its new files", i), func() error {
			if m.reloads(i) == before {
				return errors.New("it does not")
			}
			return nil
		})
	}
}

// restartFollower kills and restarts a node that is not the leader. It must be able to
// rejoin with its current files.
func (m *machines) restartFollower() {
	m.t.Helper()
	i := m.leader()%m.count + 1
	m.kill(i)
	m.start(i)
	m.eventually(time.Minute, fmt.Sprintf("n%d is ready again", i), func() error { return m.client(i).Ready(m.t.Context(), true) })
	m.eventually(time.Minute, "all nodes are alive", func() error {
		nodes, err := m.any().Nodes(m.t.Context())
		for _, n := range nodes {
			if n.State != "alive" {
				err = fmt.Errorf("%s is %s", n.ID, n.State)
			}
		}
		return err
	})
}

// writers starts clients that write through all nodes, half of them with a new connection
// each time. A write that is not acknowledged fails the test. stop returns the chains that
// were written.
func (m *machines) writers() (stop func() []string) {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	var mu sync.Mutex
	var acked []string
	var running sync.WaitGroup
	for w := range 4 {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: m.tls.roots}, DisableKeepAlives: w%2 == 0}
		c, err := client.New([]string{"https://" + m.http(w%3+1), "https://" + m.http((w+1)%3+1)},
			client.WithHTTPClient(&http.Client{Transport: transport}), client.WithToken(m.tls.tokens[api.RoleOperate]), client.WithRetry(time.Minute))
		if err != nil {
			m.t.Fatal(err)
		}
		running.Go(func() {
			defer c.Close()
			for n := 0; ctx.Err() == nil; n++ {
				id := fmt.Sprintf("w%d-%d", w, n)
				if _, err := c.PutChain(context.WithoutCancel(ctx), id, api.Spec{}); err != nil {
					m.t.Errorf("write %s: %v", id, err)
					return
				}
				mu.Lock()
				acked = append(acked, id)
				mu.Unlock()
				select {
				case <-ctx.Done():
				case <-time.After(20 * time.Millisecond): // limits the size of the log
				}
			}
		})
	}
	return func() []string {
		cancel()
		running.Wait()
		return acked
	}
}

// TestRotateEverything: while clients write, the certificates of all nodes are replaced by
// new ones of the same authority, then by those of another authority, step by step as in
// docs/operate/security.md, and so are the gossip keys. After each change a node is killed and
// rejoins. No write fails, no acknowledged write is lost, and the nodes can always read
// each other's gossip. Afterwards the old certificates are refused.
func TestRotateEverything(t *testing.T) {
	m, first := prepareSecure(t)
	m.startAll()
	f := newFile("content", 300_000, 1)
	m.put(m.any(), f, 3)
	second, third := filepath.Join(m.dir, "second"), filepath.Join(m.dir, "third")
	for _, file := range []string{"ca.pem", "ca-key.pem"} {
		concatFiles(t, filepath.Join(second, file), filepath.Join(first, file))
	}
	initTLS(t, second)
	initTLS(t, third)
	m.trust(third) // clients, too, must trust the new authority before it is used
	stop := m.writers()

	m.rollOut(func(i int) { m.certify(i, second) })
	m.restartFollower()
	old, added := filepath.Join(first, "ca.pem"), filepath.Join(third, "ca.pem")
	m.rollOut(func(i int) { concatFiles(t, m.tls.file(i, "ca.pem"), old, added) })
	m.rollOut(func(i int) { m.certify(i, third) })
	m.restartFollower()
	m.rollOut(func(i int) { concatFiles(t, m.tls.file(i, "ca.pem"), added) })
	oldKey, newKey := filepath.Join(first, "gossip.keys"), filepath.Join(third, "gossip.keys")
	for _, keys := range [][]string{{oldKey, newKey}, {newKey, oldKey}, {newKey}} {
		m.rollOut(func(i int) { concatFiles(t, m.tls.file(i, "gossip.keys"), keys...) })
	}
	m.restartFollower()

	acked := stop()
	if len(acked) < 100 {
		t.Errorf("only %d writes were acknowledged, want at least 100", len(acked))
	}
	t.Logf("%d writes acknowledged", len(acked))
	m.allThere(acked)
	for i := 1; i <= 3; i++ {
		m.eventually(time.Minute, "the content is served", func() error { return m.readable(i, f) })
		if got := m.dialNode(i, first); got == nil {
			t.Errorf("the node port of n%d still accepts the certificate of the first authority", i)
		}
		if got := m.dialNode(i, third); got != nil {
			t.Errorf("the node port of n%d refuses the new certificate: %v", i, got)
		}
		log, err := os.ReadFile(m.log(i))
		if err != nil || strings.Contains(string(log), "could decrypt") {
			t.Errorf("n%d could not decrypt gossip, although all nodes had each key before it was used: %v", i, err)
		}
	}
}

// allThere checks that the cluster has all of these chains.
func (m *machines) allThere(ids []string) {
	m.t.Helper()
	there := map[string]bool{}
	for c, err := range m.any().AllChains(m.t.Context(), "", client.At(api.Linearizable)) {
		if err != nil {
			m.t.Fatal(err)
		}
		there[c.ID] = true
	}
	for _, id := range ids {
		if !there[id] {
			m.t.Errorf("chain %s was acknowledged and is missing", id)
		}
	}
}

// dialNode connects to a node port with the certificate of n1 from the directory set, and
// returns the error if it is refused. It accepts any server certificate.
func (m *machines) dialNode(i int, set string) error {
	m.t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(set, "n1.pem"), filepath.Join(set, "n1-key.pem"))
	if err != nil {
		m.t.Fatal(err)
	}
	d := &net.Dialer{Timeout: 10 * time.Second}
	conn, err := tls.DialWithDialer(d, "tcp", m.node(i), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}})
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Write([]byte("not the hello of a node, and answered all the same")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1)) // with TLS 1.3, a client learns only now that it was refused
	return err
}

// TestUnauthorizedAccess: in a cluster with TLS and tokens, a client without TLS, with
// another authority, or without a valid token gets one clear error line. Each role may do
// what it is meant for and no more. Health checks and metrics need no token. A node with
// certificates from another authority cannot join, nor can one with another gossip key,
// and both log the reason.
func TestUnauthorizedAccess(t *testing.T) {
	m, first := prepareSecure(t)
	m.startAll()
	other := initTLS(t, filepath.Join(m.dir, "other"))
	ca := filepath.Join(first, "ca.pem")
	for _, c := range []struct{ addr, ca, token, want string }{
		{"https://" + m.http(1), ca, m.tls.tokens[api.RoleRead], ""},
		{"http://" + m.http(1), ca, m.tls.tokens[api.RoleRead], "requires TLS: use the address https://"},
		{"https://" + m.http(1), filepath.Join(other, "ca.pem"), m.tls.tokens[api.RoleRead], "the node's certificate has an unknown authority"},
		{"https://" + m.http(1), "", m.tls.tokens[api.RoleRead], "the node's certificate has an unknown authority"},
		{"https://" + m.http(1), ca, "", "a token is required"},
		{"https://" + m.http(1), ca, "guess", "does not know this token"},
	} {
		_, errs, err := run(t, []string{"HOLDFAST_CACERT=" + c.ca, "HOLDFAST_TOKEN=" + c.token, "HOLDFAST_ADDR=" + c.addr}, "nodes")
		if (err != nil) != (c.want != "") || !strings.Contains(errs, c.want) || strings.Count(errs, "\n") > 1 {
			t.Errorf("%s with %q: %v, %s; want %q", c.addr, c.ca, err, errs, c.want)
		}
	}
	m.checkRoles()
	m.flood()

	m.tls.dir = filepath.Join(m.dir, "strangers") // for n4 and n5
	concatFiles(t, filepath.Join(m.tls.dir, "tokens.yaml"), filepath.Join(m.dir, "tokens.yaml"))
	for i, of := range map[int]struct{ ca, keys string }{4: {other, first}, 5: {first, other}} {
		concatFiles(t, m.tls.file(i, "ca.pem"), filepath.Join(of.ca, "ca.pem"))
		concatFiles(t, m.tls.file(i, "cert.pem"), filepath.Join(of.ca, "n1.pem"))
		concatFiles(t, m.tls.file(i, "key.pem"), filepath.Join(of.ca, "n1-key.pem"))
		concatFiles(t, m.tls.file(i, "gossip.keys"), filepath.Join(of.keys, "gossip.keys"))
		m.start(i)
	}
	for i, want := range map[int]string{4: "TLS with the seed failed: check --tls-ca and --tls-cert", 5: "the seed has another gossip key"} {
		m.eventually(time.Minute, fmt.Sprintf("n%d logs what is wrong", i), func() error {
			log, err := os.ReadFile(m.log(i))
			if err == nil && !strings.Contains(string(log), want) {
				err = fmt.Errorf("its log ends with:\n%s", log[max(0, len(log)-1500):])
			}
			return err
		})
	}
	for i := 1; i <= 3; i++ {
		log, err := os.ReadFile(m.log(i))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(string(log), "refused a stream without valid TLS: the peer is not a node of this cluster"); got > 1 {
			t.Errorf("n%d logged %d errors about one unauthorized node", i, got)
		}
	}
}

// flood opens 1,500 connections to both ports of the leader, which send nothing, half a
// handshake, or garbage. The leader must continue to lead and to serve, log only a few
// lines, and release all resources.
func (m *machines) flood() {
	m.t.Helper()
	leader := m.leader()
	before, err := m.client(leader).Status(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	lines, goroutines := m.lines(leader), m.goroutines(leader)
	var conns []net.Conn
	for i := range 1500 {
		addr := m.node(leader)
		if i%5 == 0 {
			addr = m.http(leader)
		}
		c, err := net.Dial("tcp", addr)
		if err != nil {
			m.t.Fatal(err)
		}
		conns = append(conns, c)
		switch i % 3 {
		case 1:
			_, _ = c.Write([]byte{22, 3, 1, 1, 0, 1, 0, 0, 252, 3, 3}) // an incomplete handshake
		case 2:
			_, _ = c.Write(bytes.Repeat([]byte("noise"), 100))
		}
		if i%100 == 0 {
			if _, err := m.client(leader).PutChain(m.t.Context(), fmt.Sprintf("flood-%d", i), api.Spec{}); err != nil {
				m.t.Error(err)
			}
		}
	}
	m.eventually(time.Minute, "the leader has closed the connections", func() error {
		if now := m.goroutines(leader); now > goroutines+100 {
			return fmt.Errorf("%d goroutines, %d before", now, goroutines)
		}
		return nil
	})
	for _, c := range conns {
		c.Close()
	}
	after, err := m.client(leader).Status(m.t.Context())
	if err != nil || after.Leader == nil || after.Term != before.Term {
		m.t.Errorf("the term was %d, the status now is %+v, %v", before.Term, after, err)
	}
	if more := m.lines(leader) - lines; more > 200 {
		m.t.Errorf("1,500 connections caused %d lines in the leader's log, want at most 200", more)
	}
}

// lines counts the lines of a node's log, without decisions and copies.
func (m *machines) lines(i int) int {
	m.t.Helper()
	log, err := os.ReadFile(m.log(i))
	if err != nil {
		m.t.Fatal(err)
	}
	count := 0
	for line := range strings.Lines(string(log)) {
		if !strings.Contains(line, "msg=decision ") && !strings.Contains(line, "logger=holder ") {
			count++
		}
	}
	return count
}

// goroutines returns the number of goroutines of a node, from its metrics.
func (m *machines) goroutines(i int) int {
	m.t.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: m.tls.roots}, DisableKeepAlives: true}}
	resp, err := web.Get("https://" + m.http(i) + "/metrics")
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\ngo_goroutines ")
	var n int
	if _, err := fmt.Sscan(rest, &n); err != nil {
		m.t.Fatalf("no go_goroutines in the metrics: %v", err)
	}
	return n
}

// checkRoles sends requests that only some roles may send, and some that need no token,
// through a node that is not the leader.
func (m *machines) checkRoles() {
	m.t.Helper()
	through := m.leader()%m.count + 1
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: m.tls.roots}, DisableKeepAlives: true}}
	for _, c := range []struct {
		method, path, body     string
		open                   int // status without a token; 0 = 401
		read, operate, admined int // 200 = any success
	}{
		{"GET", "/livez", "", 200, 200, 200, 200},
		{"GET", "/readyz", "", 200, 200, 200, 200},
		{"GET", "/metrics", "", 200, 200, 200, 200},
		{"GET", "/v1/nodes", "", 0, 200, 200, 200},
		{"PUT", "/v1/chains/x", "{}", 0, 403, 200, 200},
		{"POST", "/v1/freeze", `{"reason":"test"}`, 0, 403, 200, 200},
		{"POST", "/v1/thaw", `{}`, 0, 403, 200, 200},
		{"GET", "/v1/snapshot", "", 0, 403, 403, 200},
		{"POST", "/v1/snapshot/release", `{"reason":"test"}`, 0, 403, 403, 200},
		{"PUT", "/v1/snapshot", "not one", 0, 403, 403, 400},
		{"GET", "/debug/pprof/cmdline", "", 0, 403, 403, 200},
		{"POST", "/v1/raft/transfer", `{"reason":"test"}`, 0, 403, 403, 200},
	} {
		for token, want := range map[string]int{"": cmp.Or(c.open, 401), "guess": cmp.Or(c.open, 401), m.tls.tokens[api.RoleRead]: c.read, m.tls.tokens[api.RoleOperate]: c.operate, m.tls.tokens[api.RoleAdmin]: c.admined} {
			req, err := http.NewRequestWithContext(m.t.Context(), c.method, "https://"+m.http(through)+c.path, strings.NewReader(c.body))
			if err != nil {
				m.t.Fatal(err)
			}
			if token != "" {
				req.Header.Set("Authorization", "Bearer "+token)
			}
			resp, err := web.Do(req)
			if err != nil {
				m.t.Fatal(err)
			}
			text, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if got := resp.StatusCode; got != want && (got/100 != 2 || want != 200) {
				m.t.Errorf("%s %s with token %.6q: %d %s; want %d", c.method, c.path, token, got, text[:min(len(text), 300)], want)
			}
		}
	}
}
