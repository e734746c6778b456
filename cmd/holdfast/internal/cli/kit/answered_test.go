package kit

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// A further client begins at the node that answered last. The client's probes of other nodes are no answers.
func TestProbesAreNotRecorded(t *testing.T) {
	s := &Session{Answer: &Recorder{Next: &http.Transport{DisableKeepAlives: true}}}
	ask := func(path, knownLeader string) string {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(api.HeaderKnownLeader, knownLeader)
		}))
		t.Cleanup(node.Close)
		resp, err := (&http.Client{Transport: s.Answer}).Get(node.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return node.URL
	}
	answered := ask("/v1/status", "false")
	probed := ask("/readyz?leader=1", "true")
	got := s.AnsweredFirst([]string{"silent", probed, answered})
	if want := []string{answered, "silent", probed}; !slices.Equal(got, want) || !s.Answer.Leaderless.Load() {
		t.Errorf("got %v, want %v, and the answer of a node without a leader", got, want)
	}
}
