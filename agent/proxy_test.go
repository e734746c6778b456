package agent

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// follower returns the number of a node that does not lead.
func (w *world) follower() int {
	if w.leader().name == "n1" {
		return 2
	}
	return 1
}

// raw sends a text to the API of a node, and returns the first answer.
func (w *world) raw(i int, request string) (*http.Response, io.ReadWriteCloser) {
	w.t.Helper()
	conn, err := w.web.DialContext(w.t.Context(), "tcp", nodeIP(i)+":7401")
	if err != nil {
		w.t.Fatal(err)
	}
	fmt.Fprint(conn, request)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		w.t.Fatalf("%q: %v", request, err)
	}
	return resp, conn
}

// An upload that cannot succeed must be refused by a follower before any of its bytes have been sent,
// with or without Expect. A sender that does not listen meanwhile must be able to finish.
func TestDoomedUpload(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		w.chain("c", 3)
		if _, err := w.client("n1").PutContent(t.Context(), "c", strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			chain, header string
			size          int
			want          api.Code
		}{
			{"c", `If-Match: "` + strings.Repeat("1", 64) + `"`, 1 << 20, api.StaleContent},
			{"c", `If-Match: "a", "b"`, 100, api.StaleContent},
			{"c", "If-None-Match: *\r\nExpect: 100-continue", 1 << 20, api.StaleContent},
			{"c", api.HeaderOwnerToken + ": 7\r\nIf-None-Match: *", 100, api.StaleToken},
			{"none", "Expect: 100-continue", 100, api.UnknownChain},
		} {
			began := time.Now()
			resp, conn := w.raw(w.follower(), fmt.Sprintf("PUT /v1/chains/%s/content HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n%s\r\n\r\n", c.chain, c.size, c.header))
			resp.Body.Close()
			if got := api.Code(resp.Header.Get(api.HeaderCode)); got != c.want || time.Since(began) > time.Second {
				t.Errorf("%q: %s %s after %v, want %s at once", c.header, resp.Status, got, time.Since(began), c.want)
			}
			if _, err := conn.Write(make([]byte, c.size)); err != nil {
				t.Errorf("%q: send the body all the same: %v", c.header, err)
			}
			conn.Close()
		}
	})
}

// Behind a proxy that serves a follower below a path, the client, the redirects and the page's writes
// must work. So must health checks without Host.
func TestBehindProxy(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) { c.HTTPHosts = []string{"proxy.example"} })
		node := &url.URL{Scheme: "http", Host: nodeIP(w.follower()) + ":7401"}
		ln, err := w.net.Host("proxy", "10.0.9.8").Listen("10.0.9.8:80")
		if err != nil {
			t.Fatal(err)
		}
		forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(node) }, Transport: w.web}
		proxy := &http.Server{Handler: http.StripPrefix("/a/b", forward)}
		go proxy.Serve(ln)
		defer proxy.Close()

		const base = "http://10.0.9.8/a/b/"
		web := &http.Client{Transport: w.web}
		c, _ := client.New([]string{base}, client.WithHTTPClient(web))
		if _, err := c.PutChain(t.Context(), "c", api.Spec{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.PutContent(t.Context(), "c", bytes.NewReader(text(1000)), 1000, client.CreateOnly()); err != nil {
			t.Error(err)
		}
		for _, c := range []struct{ method, path, origin, ends string }{
			{"GET", "", "", "ui/"},
			{"GET", "ui", "", "ui/"},
			{"POST", "v1/thaw", "http://proxy.example", "v1/thaw"},
		} {
			r, _ := http.NewRequestWithContext(t.Context(), c.method, base+c.path, nil)
			r.Header.Set("Origin", c.origin)
			resp, err := web.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != http.StatusOK || resp.Request.URL.String() != base+c.ends {
				t.Errorf("%s /%s: %s at %s", c.method, c.path, resp.Status, resp.Request.URL)
			}
		}
		for _, check := range []string{"GET /v1/nodes", "HEAD /readyz", "OPTIONS /readyz", "OPTIONS /"} {
			resp, conn := w.raw(w.follower(), check+" HTTP/1.0\r\n\r\n")
			if resp.Body.Close(); resp.StatusCode >= http.StatusBadRequest {
				t.Errorf("%s without Host: %s", check, resp.Status)
			}
			conn.Close()
		}
	})
}
