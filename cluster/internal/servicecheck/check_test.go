package servicecheck_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/cluster/internal/servicecheck"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// A check that cannot be made must be refused with its cause.
func TestValidate(t *testing.T) {
	for _, c := range []struct{ address, check, want string }{
		{"10.0.0.1:80", "tcp", ""},
		{"https://db.example:443", "/healthz?deep=1", ""},
		{"[fd00::1]:80", "/", ""},
		{"10.0.0.1:80", "", "neither tcp nor"},
		{"10.0.0.1:80", "healthz", "neither tcp nor"},
		{"10.0.0.1:80", "http://10.0.0.2/healthz", "neither tcp nor"},
		{"10.0.0.1:80", "/a b", "neither tcp nor"},
		{"10.0.0.1:80", "/a\r\nHost: b", "neither tcp nor"},
		{"10.0.0.1:80", "/%zz", "neither tcp nor"},
		{"10.0.0.1:80", strings.Repeat("/a", 101), "202 bytes"},
		{"", "tcp", "requires service-addr"},
		{"10.0.0.1", "tcp", "not host:port"},
		{"10.0.0.1:0", "tcp", "not host:port"},
		{"10.0.0.1:65536", "tcp", "not host:port"},
		{"redis://10.0.0.1:6379", "/", "not host:port"},
		{":80", "tcp", "no host"},
		{"0.0.0.0:80", "tcp", "no host"},
	} {
		err := servicecheck.Validate(c.address, c.check)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q at %q: %v, want %q", c.check, c.address, err, c.want)
		}
	}
}

// Each way in which a service fails must have its own text, without anything that changes.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(1)
		defer network.Close()
		listener, err := network.Host("service", "10.0.0.1").Listen("10.0.0.1:80")
		if err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
		mux.HandleFunc("/broken", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
		mux.HandleFunc("/hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		mux.HandleFunc("/closes", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		mux.Handle("/moved", http.RedirectHandler("/ok", http.StatusFound))
		server := &http.Server{Handler: mux}
		go server.Serve(listener)
		defer server.Close()
		witness := network.Host("witness", "10.0.0.2")
		run := func(address, check, want string) {
			t.Helper()
			if got := servicecheck.Run(t.Context(), witness.Dial, address, check); got != want {
				t.Errorf("%s at %s: %q, want %q", check, address, got, want)
			}
		}
		run("10.0.0.1:80", "tcp", "")
		run("10.0.0.1:80", "/ok", "")
		run("10.0.0.1:80", "/broken", "status 500")
		run("10.0.0.1:80", "/hangs", "no answer within 1.5s")
		run("10.0.0.1:80", "/closes", "connection closed without an answer")
		run("10.0.0.1:80", "/moved", "status 302, and redirects are not followed")
		run("10.0.0.1:81", "tcp", "connection refused")
		network.Cut("witness", "service")
		run("10.0.0.1:80", "tcp", "no connection within 1.5s")
	})
}

// A service with TLS must be asked, although the node does not know who signed its certificate.
func TestRunTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if got := servicecheck.Run(t.Context(), dial, server.URL, "/"); got != "status 404" {
		t.Errorf("got %q, want the status of the service", got)
	}
}
