package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// byName is a network whose nodes behave as their names say.
type byName struct{}

func (byName) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := http.StatusOK, "{}"
	switch r.URL.Host {
	case "down":
		return nil, syscall.ECONNREFUSED
	case "untrusted":
		return nil, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
	case "gateway":
		status, body = http.StatusUnauthorized, "sign in"
	case "json-gateway":
		status, body = http.StatusUnauthorized, `{"code": "unauthorized", "message": "sign in"}`
	case "refusing":
		status, body = http.StatusUnauthorized, `{"code": "unauthorized", "status": 401}`
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}

// A watch passes over a node that refuses it, and outlasts an outage and a failed TLS check. It ends if
// the nodes refuse its token.
func TestWatchAndRefusals(t *testing.T) {
	for _, test := range []struct {
		nodes, want string
		refused     bool
	}{
		{"refusing,refusing,well", "an update", false},
		{"refusing,down,refusing", "unauthorized", true},
		{"untrusted,down,untrusted", "the test is over", true},
		{"untrusted,down,down", "the test is over", false},
		{"gateway", "", false},
		{"json-gateway", "", false},
		{"down,down,down", "the test is over", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := &http.Client{Transport: byName{}}
			c, err := client.New(strings.Split(test.nodes, ","), client.WithHTTPClient(network))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got := errors.New("an update")
			for _, err := range c.Watch(ctx, "", client.Position{}) {
				if ctx.Err() != nil {
					got = errors.New("the test is over")
				} else if err != nil {
					got = err
				}
				break
			}
			if !strings.Contains(got.Error(), test.want) || (c.Refused() != nil) != test.refused {
				t.Errorf("%+v: got %q, and Refused returns %v", test, got, c.Refused())
			}
		})
	}
}

// A stream of events outlasts a failed TLS check, whose cause the client tells.
func TestEventsOutlastDistrust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"untrusted"}, client.WithHTTPClient(&http.Client{Transport: byName{}}))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, err := range c.Events(ctx, "", "") {
			if ctx.Err() == nil {
				t.Errorf("it has ended with %v", err)
			}
		}
		if err := c.Refused(); err == nil || !strings.Contains(err.Error(), "trusts none of the servers") {
			t.Errorf("Refused returns %v", err)
		}
	})
}
