package cli

import (
	"crypto/tls"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// A client must name the certificate that has expired and the command that renews it. After that command, it
// must get an answer.
func TestTLSRenew(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { // in the year 2000
		if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "holdfast", Nodes: []string{"n1", "n2"}, Days: 1}); err != nil {
			t.Fatal(err)
		}
	})
	node := httptest.NewUnstartedServer(newCluster(t, map[string]any{"GET /v1/nodes": api.NodeList{}}).Config.Handler)
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1-key.pem"))
		return &tls.Config{Certificates: []tls.Certificate{pair}}, err
	}}
	node.StartTLS()
	defer node.Close()
	ca, oldCA := filepath.Join(dir, secure.CAFile), filepath.Join(t.TempDir(), "old.pem")
	if err := os.Link(ca, oldCA); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		args []string
		ok   bool
		want string
	}{
		{[]string{"nodes", "--addr", node.URL, "--ca", ca}, false, `"n1" expired at 2000-01-02 00:00:00 UTC: replace it, see "holdfast tls renew"`},
		{[]string{"tls", "init", "--dir", dir, "--nodes", "n3"}, false, "holdfast tls renew --authority"},
		{[]string{"tls", "renew", "--dir", dir}, false, "add --authority"},
		{[]string{"tls", "renew", "--dir", dir, "--days", "0"}, false, "--days"},
		{[]string{"tls", "renew", "--dir", dir, "--authority"}, true, "n2.pem, valid until"},
		{[]string{"nodes", "--addr", node.URL, "--ca", oldCA}, false, "--ca or HOLDFAST_CACERT is of no use: the authority"},
		{[]string{"nodes", "--addr", node.URL, "--ca", ca}, true, ""},
	} {
		r := execute(t, nil, "", step.args...)
		if got := strings.Join(strings.Fields(r.out+r.err), " "); (r.code == kit.ExitDone) != step.ok ||
			!strings.Contains(got, step.want) {
			t.Errorf("%v: exit %d, %s; want %q", step.args, r.code, got, step.want)
		}
	}
}
