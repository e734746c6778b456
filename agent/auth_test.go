package agent

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/agent/authfile"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// as returns a client of one node with a token.
func (w *world) as(token, name string) *client.Client {
	w.t.Helper()
	c, err := client.New([]string{"http://" + w.agents[name].HTTPAddr()}, client.WithToken(token), client.WithRetry(0), client.WithHTTPClient(&http.Client{Transport: w.checked()}))
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// With a token file, a write or content PUT through a node that is not the leader must be
// done and recorded in the name of the token. Without a token, nothing may be done. A
// token that is removed from the file must be refused within seconds, without a restart.
func TestAuthFile(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		path := filepath.Join(w.root, "tokens.json")
		writer, writerEntry, err := authfile.NewToken("ci", api.RoleOperate)
		if err != nil {
			t.Fatal(err)
		}
		reader, readerEntry, err := authfile.NewToken("eye", api.RoleRead)
		if err != nil {
			t.Fatal(err)
		}
		put := func(entries ...authfile.Entry) {
			t.Helper()
			text := []byte("[")
			for i, e := range entries {
				if i > 0 {
					text = append(text, ',')
				}
				text = append(text, `{"name":"`+e.Name+`","sha256":"`+e.SHA256+`","role":"`+string(e.Role)+`"}`...)
			}
			if err := os.WriteFile(path, append(text, ']'), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		put(writerEntry, readerEntry)
		w.startAll(func(c *Config) { c.AuthFile = path })
		follower := "n1"
		if w.leader().name == follower {
			follower = "n2"
		}
		ctx, want := t.Context(), text(300<<10)
		if _, err := w.as(writer, follower).PutChain(ctx, "c", api.Spec{}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.as(writer, follower).PutContent(ctx, "c", bytes.NewReader(want), int64(len(want))); err != nil {
			t.Fatal(err)
		}
		body, err := w.as(reader, follower).Content(ctx, "c")
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if _, err := got.ReadFrom(body); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%d bytes came back: %v", got.Len(), err)
		}
		body.Close()
		if _, err := w.as(writer, follower).Freeze(ctx, 0, "x"); err != nil {
			t.Fatal(err)
		}
		status, err := w.as(reader, follower).Status(ctx, client.At(api.FromLeader))
		if err != nil || status.Freeze == nil || status.Freeze.Actor != "ci" {
			t.Errorf("%+v, %v; want a freeze of ci", status, err)
		}
		refused := func(token string, code api.Code) {
			t.Helper()
			_, err := w.as(token, follower).Thaw(ctx, "x")
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != code {
				t.Errorf("a thaw with token %q ended with %v, want %s", token, err, code)
			}
		}
		refused("", api.Unauthorized)
		refused("guess", api.Unauthorized)
		refused(reader, api.Forbidden)
		put(readerEntry)
		w.pass(2 * authfile.Poll)
		refused(writer, api.Unauthorized)
	})
}

// While tokens are introduced node by node, a client with a token must be able to store
// content through a node that does not require one yet. As for other writes, the leader
// checks the token.
func TestTokensNodeByNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		path := filepath.Join(w.root, "tokens.json")
		token, e, err := authfile.NewToken("ci", api.RoleOperate)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(`[{"name":"ci","sha256":"`+e.SHA256+`","role":"operate"}]`), 0o600); err != nil {
			t.Fatal(err)
		}
		w.startAll(func(c *Config) {
			if c.Node != "n3" {
				c.AuthFile = path
			}
		})
		if w.leader().name == "n3" {
			if err := w.agents["n3"].Node().Transfer(t.Context(), "n1", "the test"); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.as(token, "n3").PutChain(t.Context(), "c", api.Spec{}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.as(token, "n3").PutContent(t.Context(), "c", bytes.NewReader(text(7)), 7); err != nil {
			t.Error(err)
		}
		_, err = w.as("", "n3").PutContent(t.Context(), "c", bytes.NewReader(text(8)), 8)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.Unauthorized {
			t.Errorf("a content without a token ended with %v", err)
		}
	})
}

// On nodes without tokens, a request through a node that is not the leader must be
// refused if a page of another site sent it, or if it uses a host name that the node does
// not have. Pages of members, requests to the advertised name, and metrics scrapers must
// be served.
func TestCrossSite(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) { c.HTTPAdvertise = c.Node + ".example:7401" })
		i := 1
		if w.leader().name == "n1" {
			i = 2
		}
		own, other := fmt.Sprintf("n%d.example:7401", i), "http://n3.example:7401"
		for _, c := range []struct {
			method, path, host, origin string
			want                       int
		}{
			{"POST", "/v1/freeze", "", "http://evil.example", http.StatusForbidden},
			{"POST", "/v1/freeze", "evil.example", "http://evil.example", http.StatusForbidden},
			{"GET", "/v1/chains", "evil.example", "", http.StatusForbidden},
			{"GET", "/v1/snapshot", "evil.example", "", http.StatusForbidden},
			{"GET", "/metrics", "evil.example", "", http.StatusOK},
			{"GET", "/v1/chains", own, "", http.StatusOK},
			{"POST", "/v1/freeze", "", other, http.StatusOK},
			{"POST", "/v1/thaw", own, "http://" + own, http.StatusOK},
			{"PUT", "/v1/chains/c", "", "", http.StatusCreated},
			{"PUT", "/v1/chains/c/content", "", "", http.StatusOK}, // to commit it, the node sends a request to itself
		} {
			r, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+nodeIP(i)+":7401"+c.path, strings.NewReader(`{"spec":{}}`))
			if err != nil {
				t.Fatal(err)
			}
			if r.Host = c.host; c.method == "GET" || c.path == "/v1/thaw" || c.path == "/v1/freeze" {
				r.Body, r.ContentLength = http.NoBody, 0
			}
			if c.origin != "" {
				r.Header.Set("Origin", c.origin)
			}
			resp, err := w.web.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != c.want {
				t.Errorf("%s %s, host %q, origin %q: %s, want %d", c.method, c.path, c.host, c.origin, resp.Status, c.want)
			}
		}
	})
}
