package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/internal/testing/conform"
)

// contract checks the answers that clients get in all tests.
var contract *conform.Checker

// checked returns a transport to the agents whose answers contract sees.
func (w *world) checked() http.RoundTripper { return contract.Transport(w.t.Name(), w.web) }

// No goroutine may outlive the tests, and every answer must agree with the OpenAPI document.
func TestMain(m *testing.M) {
	var err error
	if contract, err = newContract(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if err := contract.Err(); err != nil {
			fmt.Println(err)
			code = 1
		}
		if testing.Verbose() {
			fmt.Println(contract.Answers(), "answers were checked against the OpenAPI document")
		}
		os.Exit(code)
	}))
}

// newContract gets the document from a server that has no node.
func newContract() (*conform.Checker, error) {
	var b *bridge
	s, err := server.New(server.Config{State: b, Writer: b, Leadership: b, Decider: b, Operator: b, Metrics: prometheus.NewRegistry()})
	if err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", http.NoBody))
	return conform.New(w.Body.Bytes())
}
