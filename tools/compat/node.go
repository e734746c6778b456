package compat

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// addNode adds the routes and metrics of a running node. It uses TLS and has placed a chain. If the
// build can, it also has a resource, a pool and scores, because some metrics appear only then.
func (f facts) addNode(ctx context.Context, bin, scratch string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var flags []string
	awaited := []string{"holdfast_decisions_total{"}
	if _, ok := f["flag holdfast agent --resource"]; ok {
		flags = []string{"--resource", "cpu=4"}
		awaited = append(awaited, `holdfast_node_resource_capacity{resource="cpu"}`)
	}
	n, err := startNode(ctx, bin, scratch, flags)
	if err != nil {
		return err
	}
	defer n.stop()
	if _, err := n.send(ctx, http.MethodPut, "/v1/chains/a", `{"spec":{"desired":1}}`); err != nil {
		return err
	}
	unplaceable := `{"spec":{"desired":2}}` // for a finding that lasts
	if _, err := n.send(ctx, http.MethodPut, "/v1/chains/b", unplaceable); err != nil {
		return err
	}
	if err := f.addRoutes(ctx, n); err != nil {
		return err
	}
	if _, ok := f["command holdfast pool"]; ok {
		if _, err := n.send(ctx, http.MethodPut, "/v1/pools/p", "{}"); err != nil {
			return err
		}
		awaited = append(awaited, "holdfast_findings{")
	}
	if _, ok := f["command holdfast scores"]; ok {
		if _, err := n.send(ctx, http.MethodPut, "/v1/scores/s", `{"rows":[{"node":"n1","score":1}]}`); err != nil {
			return err
		}
	}
	return f.addMetrics(ctx, n, awaited)
}

// A node is an agent that is a cluster by itself.
type node struct {
	process *exec.Cmd
	url     string
	client  *http.Client
}

// startNode starts a node on free ports, and waits until it is ready.
func startNode(ctx context.Context, bin, scratch string, flags []string) (*node, error) {
	in := func(name string) string { return filepath.Join(scratch, name) }
	if _, err := output(exec.CommandContext(ctx, bin, "tls", "init", "--dir", scratch, "--nodes", "n1")); err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(in("ca.pem"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	n := &node{client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}}
	n.process = exec.CommandContext(ctx, bin, "agent", "--node-id", "n1", "--data-dir", in("data"), "--bootstrap-expect", "1",
		"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--profile", "local", "--log-format", "json", "--disk-reserve", "1MiB",
		"--tls-ca", in("ca.pem"), "--tls-cert", in("n1.pem"), "--tls-key", in("n1-key.pem"), "--gossip-key-file", in("gossip.keys"))
	n.process.Args = append(n.process.Args, flags...)
	n.process.Env = []string{} // variables could set flags
	log, err := n.process.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := n.process.Start(); err != nil {
		return nil, err
	}
	var seen strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan(); {
		fmt.Fprintln(&seen, lines.Text())
		var line struct{ Msg, HTTP string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" {
			n.url = "https://" + line.HTTP
			go io.Copy(io.Discard, log) //nolint:errcheck // it ends with the process
			return n, nil
		}
	}
	return nil, fmt.Errorf("%s ended before it was ready: %w\n%s", n.process, n.process.Wait(), &seen)
}

func (n *node) stop() {
	n.client.CloseIdleConnections()
	_ = n.process.Process.Kill() // it may have ended
	_ = n.process.Wait()         // it reports the kill
}

var errRefused = errors.New("refused")

// send returns the body of the response. A status of 400 or more is errRefused.
func (n *node) send(ctx context.Context, method, path, body string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, n.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := n.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %w: %s: %s", method, path, errRefused, resp.Status, answer)
	}
	return answer, err
}
