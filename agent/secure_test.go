package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testhook"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// keyed creates certificates and keys in a directory and returns a function that
// configures a node to use its files.
func keyed(t *testing.T, dir string, days int, nodes ...string) func(node string) func(*Config) {
	t.Helper()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "test", Nodes: nodes, Hosts: []string{nodeIP(1), nodeIP(2), nodeIP(3)}, Days: days}); err != nil {
		t.Fatal(err)
	}
	return func(node string) func(*Config) {
		return func(c *Config) {
			c.TLSCA, c.TLSCert, c.TLSKey = filepath.Join(dir, secure.CAFile), filepath.Join(dir, node+".pem"), filepath.Join(dir, node+"-key.pem")
			c.GossipKeyFile = filepath.Join(dir, secure.GossipFile)
			c.Insecure = false
		}
	}
}

func (c *Config) withoutTLS() { c.TLSCA, c.TLSCert, c.TLSKey = "", "", "" }

// corrupt replaces the content of a file and returns a function that restores it.
func corrupt(t *testing.T, path, text string) (restore func()) {
	t.Helper()
	good, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.WriteFile(path, good, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// With TLS on both ports and a gossip key, requests through a node that is not the leader
// must work, and addresses in answers must start with https. If files become invalid or
// disappear while the nodes run, each node must log one line per file and continue.
// Clients that use plain HTTP must get a clear error.
//
//race:sample
func TestSecuredPorts(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		dir := filepath.Join(w.root, "tls")
		of := keyed(t, dir, 300, "n1", "n2", "n3")
		w.startAll(func(c *Config) { of(c.Node)(c) })
		text1, err := os.ReadFile(filepath.Join(dir, secure.CAFile))
		if err != nil {
			t.Fatal(err)
		}
		w.web.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		w.web.TLSClientConfig.RootCAs.AppendCertsFromPEM(text1)
		follower := "n1"
		if w.leader().name == follower {
			follower = "n2"
		}
		c, err := client.New([]string{"https://" + w.agents[follower].HTTPAddr()}, client.WithHTTPClient(&http.Client{Transport: w.checked()}))
		if err != nil {
			t.Fatal(err)
		}
		content := text(100_000)
		write := func(id string) {
			t.Helper()
			if _, err := c.PutChain(t.Context(), id, api.Spec{}); err != nil {
				t.Fatal(err)
			}
			if _, err := c.PutContent(t.Context(), id, bytes.NewReader(content), int64(len(content))); err != nil {
				t.Fatal(err)
			}
		}
		write("a")
		w.checkAddresses(c, follower)

		broken := map[string]string{secure.GossipFile: "cannot use the new gossip keys, keeping the old ones"}
		for i := 1; i <= 3; i++ {
			broken[fmt.Sprintf("n%d.pem", i)] = "cannot use the new certificate, keeping the old one"
		}
		before := w.logs.String()
		var restore []func()
		for file := range broken {
			restore = append(restore, corrupt(t, filepath.Join(dir, file), "garbage"))
		}
		w.pass(2 * time.Minute)
		write("b")
		logged := strings.TrimPrefix(w.logs.String(), before)
		for _, line := range broken {
			if got := strings.Count(logged, line); got != 3 {
				t.Errorf("three nodes say %q %d times", line, got)
			}
		}
		w.leader()
		for _, m := range restore {
			m()
		}
		w.pass(time.Minute)
		w.agents[follower].Kill()
		<-w.agents[follower].done
		var number int
		if _, err := fmt.Sscanf(follower, "n%d", &number); err != nil {
			t.Fatal(err)
		}
		w.start(number, of(follower))
		<-w.agents[follower].Ready()
		write("c")

		plain, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+w.agents[follower].HTTPAddr()+"/livez", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := w.web.RoundTrip(plain)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var said bytes.Buffer
		if _, err := said.ReadFrom(resp.Body); err != nil || resp.StatusCode != http.StatusBadRequest || !strings.Contains(said.String(), "HTTPS") {
			t.Errorf("plain HTTP is answered with %d %q, %v", resp.StatusCode, said.String(), err)
		}
	})
}

// checkAddresses checks the addresses in answers to clients.
func (w *world) checkAddresses(c *client.Client, through string) {
	w.t.Helper()
	leader := "https://" + w.leader().HTTPAddr()
	status, err := c.Status(w.t.Context())
	if err != nil || status.Leader == nil || status.Leader.HTTP != leader {
		w.t.Errorf("the status names the leader %+v, %v; want %s", status.Leader, err, leader)
	}
	nodes, err := c.Nodes(w.t.Context())
	if err != nil || len(nodes) != 3 {
		w.t.Fatalf("%d nodes: %v", len(nodes), err)
	}
	for _, n := range nodes {
		if want := "https://" + w.agents[n.ID].HTTPAddr(); n.Addresses.HTTP != want {
			w.t.Errorf("%s is said to be at %q, want %q", n.ID, n.Addresses.HTTP, want)
		}
	}
	_, err = c.Chain(w.t.Context(), "nothing")
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Leader == nil || p.Leader.HTTP != leader {
		w.t.Errorf("a problem told by %s names the leader %+v, want %s", through, err, leader)
	}
}

// Changed certificate and key files must be applied if they are valid. Otherwise, there
// must be one log message and no other effect. Certificates that expire soon or have
// expired must be logged twice a day.
func TestFollowFiles(t *testing.T) {
	sweep.Long(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		of := keyed(t, dir, 1, "n1", "api")
		cfg := Config{Cluster: "test"}
		of("n1")(&cfg)
		cfg.HTTPTLSCert, cfg.HTTPTLSKey = filepath.Join(dir, "api.pem"), filepath.Join(dir, "api-key.pem")
		s, err := cfg.secure()
		if err != nil {
			t.Fatal(err)
		}
		logs := new(lockedBuffer)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.follow(ctx, slog.New(slog.NewTextHandler(logs, nil)))
		}()
		seen := 0
		// expectLogs waits, and then expects one log line for each of the given texts, and no
		// others.
		expectLogs := func(what string, wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			news := logs.String()[seen:]
			seen += len(news)
			lines := strings.Split(strings.TrimSuffix(news, "\n"), "\n")
			if news == "" {
				lines = nil
			}
			if len(lines) != len(want) {
				t.Fatalf("%s: %d lines, want %d:\n%s", what, len(lines), len(want), news)
			}
			for i, words := range want {
				if !strings.Contains(lines[i], words) {
					t.Errorf("%s: line %d is %q, want %q", what, i+1, lines[i], words)
				}
			}
		}
		soon := []string{`level=WARN msg="the certificate expires soon: replace its file" port=node`, `level=WARN msg="the certificate expires soon: replace its file" port=http`}
		expectLogs("it begins", time.Minute, soon...)
		expectLogs("nothing happens", time.Minute)
		keys, cert := s.keyFile.All(), s.node.Expires()
		for name, file := range map[string]struct{ path, want string }{
			"keys":        {cfg.GossipKeyFile, `level=ERROR msg="cannot use the new gossip keys, keeping the old ones" error="` + cfg.GossipKeyFile + ": line 1: not base64"},
			"certificate": {cfg.TLSCert, `level=ERROR msg="cannot use the new certificate, keeping the old one" port=node error="` + cfg.TLSCert},
			"authority":   {cfg.TLSCA, `level=ERROR msg="cannot use the new certificate, keeping the old one" port=node error="read ` + cfg.TLSCA + ": no PEM certificate found"},
			"API's key":   {cfg.HTTPTLSKey, `level=ERROR msg="cannot use the new certificate, keeping the old one" port=http error="` + cfg.HTTPTLSCert + " with the key " + cfg.HTTPTLSKey},
		} {
			news := append([]string{`level=INFO msg="using a new certificate" port=`}, soon...)
			if name == "keys" {
				news = []string{`level=INFO msg="using new gossip keys" keys=1`}
			}
			restore := corrupt(t, file.path, "??? garbage")
			expectLogs(name+" garbled", time.Minute, file.want)
			if err := os.Remove(file.path); err != nil {
				t.Fatal(err)
			}
			expectLogs(name+" gone", time.Minute, "no such file")
			if err := os.Mkdir(file.path, 0o700); err != nil {
				t.Fatal(err)
			}
			expectLogs(name+" unreadable", time.Minute, "is a directory")
			if err := os.Remove(file.path); err != nil {
				t.Fatal(err)
			}
			restore()
			expectLogs(name+" mended", time.Minute, news...)
		}
		if got := s.keyFile.All(); len(got) != 1 || !bytes.Equal(got[0], keys[0]) || !s.node.Expires().Equal(cert) {
			t.Errorf("other keys or certificates are in force: %d keys, until %v", len(got), s.node.Expires())
		}
		expectLogs("half a day later", expiresRemind, soon...)
		expectLogs("after the end", expiresRemind, `level=ERROR msg="the certificate has expired: replace its file" port=node`, `level=ERROR msg="the certificate has expired: replace its file" port=http`)
		cancel()
		<-done
	})
}

// An agent must not start with an expired certificate, one of another cluster, or a key
// file without keys. The error must name the flag, and the data directory must not be
// created.
func TestSecurityConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, net := t.TempDir(), simnet.New(1)
		defer net.Close()
		of := keyed(t, dir, 2, "n1")
		try := func(change func(*Config)) error {
			cfg := Config{
				Node: "n1", DataDir: filepath.Join(dir, "data"), Cluster: "test", BootstrapExpect: 1,
				Listen: nodeIP(1) + ":7400", HTTP: nodeIP(1) + ":7401",
				Testing: testhook.Hooks{
					Network: net.Host("n1", nodeIP(1)),
					Volume:  func() (int64, int64, error) { return 90 << 30, 100 << 30, nil },
				},
			}
			of("n1")(&cfg)
			cfg.Insecure = true // the API has no tokens here
			change(&cfg)
			_, err := New(cfg)
			return err
		}
		if err := try(func(*Config) {}); err != nil {
			t.Fatal(err)
		}
		empty := filepath.Join(dir, "empty")
		if err := os.WriteFile(empty, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * 24 * time.Hour)
		for want, change := range map[string]func(*Config){
			"tls-cert: " + filepath.Join(dir, "n1.pem") + ": the other nodes would refuse it: x509: certificate has expired": func(*Config) {},
			"it must have the name node.other.holdfast":                         func(c *Config) { c.Cluster = "other" },
			"tls-key: missing":                                                  func(c *Config) { c.TLSKey = "" },
			"gossip-key-file: " + empty + ": 0 keys":                            func(c *Config) { c.withoutTLS(); c.GossipKeyFile = empty },
			"gossip-key: gossip-key and gossip-key-file are mutually exclusive": func(c *Config) { c.GossipKey = make([]byte, 32) },
			"http-tls-cert: stat " + filepath.Join(dir, "no") + ": no such file": func(c *Config) {
				c.withoutTLS()
				c.HTTPTLSCert, c.HTTPTLSKey = filepath.Join(dir, "no"), empty
			},
		} {
			if err := try(change); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		if _, err := os.Stat(filepath.Join(dir, "data")); !os.IsNotExist(err) {
			t.Errorf("the data directory: %v", err)
		}
	})
}
