package cli

import (
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// A TLS error must be one line that names the flag which solves the problem.
func TestClientTLS(t *testing.T) {
	dir := t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "holdfast", Nodes: []string{"n1"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	served, err := secure.LoadHTTP(secure.Paths{Cert: filepath.Join(dir, "n1.pem"), Key: filepath.Join(dir, "n1-key.pem")})
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, map[string]any{"GET /v1/nodes": api.NodeList{}})
	ln, err := net.Listen("tcp", "0.0.0.0:0") // on Linux, 127.0.0.2 is this machine, too, and not in the certificate
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: c.Config.Handler}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(tls.NewListener(ln, served.HTTPS())) }()
	defer func() {
		server.Close()
		<-ended
	}()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	ca := filepath.Join(dir, secure.CAFile)
	for _, tc := range []struct{ addr, ca, want string }{
		{"https://127.0.0.1:" + port, ca, ""},
		{"127.0.0.1:" + port, ca, ""},
		{"127.0.0.2:" + port, ca, "the node's certificate is not valid for 127.0.0.2"},
		{"https://127.0.0.1:" + port, "", "the node's certificate has an unknown authority: name the cluster's (ca.pem) with --ca or HOLDFAST_CACERT"},
		{"https://127.0.0.2:" + port, ca, "the node's certificate is not valid for 127.0.0.2"},
		{"http://127.0.0.1:" + port, ca, "requires TLS: use the address https://"},
		{"https://" + strings.TrimPrefix(c.URL, "http://"), ca, "the node does not use TLS"},
	} {
		r := execute(t, []string{"HOLDFAST_CACERT=" + tc.ca}, "", "nodes", "--addr", tc.addr)
		if failed := r.code != kit.ExitDone; failed != (tc.want != "") ||
			!strings.Contains(r.err, tc.want) || strings.Count(r.err, "\n") > 1 {
			t.Errorf("%s with %q: exit %d, %s; want %q", tc.addr, tc.ca, r.code, r.err, tc.want)
		}
	}
	r := execute(t, []string{"HOLDFAST_CACERT=" + ca}, "", "nodes", "--addr", strings.TrimPrefix(c.URL, "http://"))
	if r.code != kit.ExitDone || strings.Count(r.err, "has no TLS although a CA is set") != 1 {
		t.Errorf("a node without TLS: exit %d, %s; want one warning", r.code, r.err)
	}
}
