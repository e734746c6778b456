package resolve

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"time"
)

// Track learns the peer of new and of idle connections, and adds no trace to the requests of a user's transport.
func TestTrack(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for _, ours := range []bool{true, false} {
		transport := &http.Transport{DialContext: new(net.Dialer).DialContext}
		if ours {
			transport.DialContext = Dialer(time.Minute)
		}
		var choice Choice
		for range 2 {
			ctx, peer := choice.Track(t.Context())
			request, err := http.NewRequestWithContext(ctx, http.MethodHead, server.URL, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if want := server.Listener.Addr().String(); ours && peer() != want {
				t.Errorf("the peer is %q, want %s", peer(), want)
			}
			if !ours && httptrace.ContextClientTrace(ctx) != nil {
				t.Error("a request of a user's transport has a trace")
			}
		}
		transport.CloseIdleConnections()
	}
}
