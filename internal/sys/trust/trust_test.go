package trust

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// The conformance test in e2e has the cases that all libraries share. These are the ones that only Go has.

// serve starts a server, with TLS if dir has the files of a cluster, and returns its host:port.
func serve(t *testing.T, dir string, handler http.Handler) string {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(server.Close)
	if dir == "" {
		server.Start()
		return server.Listener.Addr().String()
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1-key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	return server.Listener.Addr().String()
}

// A token reaches a server without TLS only with a warning, or if the user has written http://. That also holds
// for an address from a redirect or from an answer.
func TestTokenInClear(t *testing.T) {
	dir := t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "holdfast", Nodes: []string{"n1"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "got "+r.Header.Get("Authorization")+".")
	})
	plain, secured := serve(t, "", echo), serve(t, dir, echo)
	toPlain := serve(t, dir, http.RedirectHandler("http://"+plain, http.StatusTemporaryRedirect))
	toSecured := serve(t, dir, http.RedirectHandler("http://"+secured, http.StatusTemporaryRedirect))
	for _, test := range []struct {
		configured, learned, want string
		warnings                  int
	}{
		{secured, "", "got token.", 0},
		{plain, "", "got token.", 1},
		{"http://" + plain, "", "got token.", 0},
		{"https://" + plain, "", "HTTP response to HTTPS client", 0},
		{toPlain, "", "got token.", 1},
		{toSecured, "", "got token.", 0},
		{"https://" + toPlain, "", "got .", 0},
		{plain, "http://" + secured, "got token.", 0},
		{secured, plain, "got token.", 1},
		{"https://" + plain, plain, "HTTP response to HTTPS client", 0},
	} {
		warnings := 0
		d, err := NewDialer(nil, filepath.Join(dir, secure.CAFile), func(string) { warnings++ })
		if err != nil {
			t.Fatal(err)
		}
		url := d.Configured([]string{test.configured})[0]
		if test.learned != "" {
			url = d.Learned(test.learned)
		}
		c := d.Client(&http.Transport{DialContext: new(net.Dialer).DialContext, DisableKeepAlives: true})
		get(t, c, url) // the second request must not warn again
		if got := get(t, c, url); !strings.Contains(got, test.want) || warnings != test.warnings {
			t.Errorf("%+v: got %q and %d warnings", test, got, warnings)
		}
	}
}

// A handshake that fails without an answer in HTTP must not lead to a second connection, which would be plain.
func TestNoPlainWithoutHTTPAnswer(t *testing.T) {
	dir := t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "holdfast", Nodes: []string{"n1"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	for _, answer := range []string{"", "SSH-2.0-server\r\n"} {
		d, err := NewDialer(nil, filepath.Join(dir, secure.CAFile), func(text string) { t.Errorf("warning: %s", text) })
		if err != nil {
			t.Fatal(err)
		}
		dials := 0
		dial := func(context.Context, string, string) (net.Conn, error) {
			dials++
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				_, _ = theirs.Read(make([]byte, 1<<16)) // the first message of the client
				_, _ = io.WriteString(theirs, answer)
			}()
			return ours, nil
		}
		got := get(t, d.Client(&http.Transport{DialContext: dial}), d.Configured([]string{"127.0.0.1:7401"})[0])
		if dials != 1 {
			t.Errorf("the answer %q has led to %d connections, want 1: %s", answer, dials, got)
		}
	}
}

// get returns the answer to a request with a token, or the error.
func get(t *testing.T, c *http.Client, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "token")
	resp, err := c.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

// A client counts as refused only if all servers were tried, at least half refuse, and none accepts it. Each letter
// is the outcome at the next of three servers: refused, silent or accepted.
func TestRefusals(t *testing.T) {
	for outcomes, want := range map[string]bool{
		"rrr": true, "rsr": true, "arrr": true,
		"rr": false, "sss": false, "rss": false, "rra": false, "rrrss": false, "rrrarr": false,
	} {
		r := NewRefusals(3)
		for i, outcome := range outcomes {
			switch outcome {
			case 'r':
				r.Denied(i%3, errors.New("unauthorized"))
			case 's':
				r.Failed(i%3, nil)
			default:
				r.Accepted()
			}
		}
		if err := r.Err(0); (err != nil) != want {
			t.Errorf("%s: got %v, want a refusal: %v", outcomes, err, want)
		}
	}
}
