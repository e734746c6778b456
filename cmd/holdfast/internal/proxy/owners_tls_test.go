package proxy

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// The proxy trusts an owner with a certificate of a new CA once its file has that CA, and not before.
func TestOwnersOfNewAuthority(t *testing.T) {
	old, fresh := t.TempDir(), t.TempDir()
	for _, dir := range []string{old, fresh} {
		if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "c", Nodes: []string{"n1"}, Days: 1}); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(fresh, "n1.pem"), filepath.Join(fresh, "n1-key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	owner := httptest.NewUnstartedServer(http.NotFoundHandler())
	owner.Config.ErrorLog = log.New(io.Discard, "", 0)
	owner.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	owner.StartTLS()
	defer owner.Close()
	file := filepath.Join(old, secure.CAFile)
	cfg := Config{Dial: new(net.Dialer).DialContext, Authorities: secure.NewAuthorities(file, true)}
	c := &http.Client{Transport: &toOwners{cfg: &cfg}}
	defer c.CloseIdleConnections()
	ask := func() error {
		if _, err := cfg.Authorities.Refresh(); err != nil {
			t.Fatal(err)
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, owner.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Do(req)
		if err == nil {
			resp.Body.Close()
		}
		return err
	}
	if ask() == nil {
		t.Error("it trusts an unknown authority")
	}
	if err := os.Rename(filepath.Join(fresh, secure.CAFile), file); err != nil {
		t.Fatal(err)
	}
	if err := ask(); err != nil {
		t.Errorf("with the new file: %v", err)
	}
}
