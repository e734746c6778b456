//go:build e2e && linux

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// sickTenants is the number of tenants, and of keys in etcd.
const sickTenants = 6

func (c *sickCell) address(i, port int) string { return c.network.host(i) + ":" + strconv.Itoa(port) }

func (c *sickCell) startTenants(i int) {
	args := []string{
		os.Getenv("HOLDFAST_TENANTS_BIN"), "-node", fmt.Sprintf("n%d", i), "-data", filepath.Join(c.machineDir(i), "tenants"),
		"-listen", c.address(i, 7400), "-http", c.address(i, 7401), "-serve", c.address(i, 8001), "-insecure",
		"-expect", strconv.Itoa(c.nodes), "-join", c.list(func(j int) string { return c.address(j, 7400) }),
	}
	if c.secure() {
		args = append(args, "-tls", c.tlsFile(""))
	}
	if pid := c.spawn(i, "tenants", args...); i == 1 {
		c.victims = append(c.victims, pid)
	}
}

// startEtcd starts a member with etcd's default timeouts.
func (c *sickCell) startEtcd(i int) {
	if c.etcd == "" {
		return
	}
	peer := func(j int) string { return c.scheme() + c.address(j, 2380) }
	args := []string{
		c.etcd, "--name", fmt.Sprintf("n%d", i), "--data-dir", filepath.Join(c.machineDir(i), "etcd"),
		"--listen-peer-urls", peer(i), "--initial-advertise-peer-urls", peer(i),
		"--listen-client-urls", "http://" + c.address(i, 2379), "--advertise-client-urls", "http://" + c.address(i, 2379),
		"--initial-cluster", c.list(func(j int) string { return fmt.Sprintf("n%d=%s", j, peer(j)) }),
	}
	if c.secure() {
		args = append(args, "--peer-client-cert-auth", "--peer-trusted-ca-file", c.tlsFile("ca.pem"),
			"--peer-cert-file", c.tlsFile(fmt.Sprintf("n%d.pem", i)), "--peer-key-file", c.tlsFile(fmt.Sprintf("n%d-key.pem", i)))
	}
	if pid := c.spawn(i, "etcd", args...); i == 1 {
		c.victims = append(c.victims, pid)
	}
}

func (c *sickCell) scheme() string {
	if c.secure() {
		return "https://"
	}
	return "http://"
}

// call sends a request to a port of machine i, and decodes the answer into out unless that is nil. A
// *string gets it as it is.
func (c *sickCell) call(ctx context.Context, method string, i, port int, path, body string, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.address(i, port)+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := c.web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch plain, isPlain := out.(*string); {
	case err == nil && resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s", resp.Status, text)
	case isPlain:
		*plain = string(text)
	case err == nil && out != nil:
		return json.Unmarshal(text, out)
	}
	return err
}

// holdfast runs a command against the second machine, which stays healthy.
func (c *sickCell) holdfast(args ...string) (string, error) {
	args = append(args, "--addr", c.scheme()+c.address(2, 7401))
	if c.secure() {
		args = append(args, "--ca", c.tlsFile("ca.pem"))
	}
	out, errs, err := run(c.t, nil, args...)
	if err != nil {
		err = fmt.Errorf("%w: %s", err, errs)
	}
	return out, err
}

// status waits until the status of the cluster satisfies ok.
func (c *sickCell) status(what string, ok func(*api.ClusterStatus) bool) {
	c.until(what, func() error {
		var s api.ClusterStatus
		out, err := c.holdfast("status", "-o", "json")
		if err == nil && (json.Unmarshal([]byte(out), &s) != nil || !ok(&s)) {
			err = errors.New(out)
		}
		return err
	})
}

// createTenants returns a writer for each tenant, once all have their copies.
func (c *sickCell) createTenants() (writers []*sickWriter) {
	c.status("all nodes vote", func(s *api.ClusterStatus) bool { return s.Nodes.Alive == c.nodes && len(s.Voters) == c.nodes })
	for k := range sickTenants {
		w := &sickWriter{name: fmt.Sprintf("t%d", k), next: k}
		exec := func(ctx context.Context, through int, sql string) error {
			return c.call(ctx, http.MethodPost, through, 8001, "/t/"+w.name+"/exec?sync=1", sql, nil)
		}
		c.until("create a tenant", func() error { return exec(c.ctx, 2, "create table if not exists log (at)") })
		w.write = func(ctx context.Context, through int) error {
			return exec(ctx, through, fmt.Sprintf("insert into log values (%d)", time.Now().UnixNano()))
		}
		writers = append(writers, w)
	}
	c.status("all chains are healthy", func(s *api.ClusterStatus) bool { return s.Chains.Healthy == sickTenants })
	return writers
}

// spreadOwners hands each tenant to the holder that owns the fewest so far, the first machine first.
// Otherwise the owners depend on which copies were ready first.
func (c *sickCell) spreadOwners(tenants []*sickWriter) {
	owns := map[string]int{}
	for _, w := range tenants {
		var to string
		c.until("hand over "+w.name, func() error {
			var chain api.Chain
			out, err := c.holdfast("chain", "show", "tenant-"+w.name, "-o", "json")
			if err != nil || json.Unmarshal([]byte(out), &chain) != nil || len(chain.Holders) == 0 {
				return errors.Join(err, errors.New(out))
			}
			to = slices.MinFunc(chain.Holders, func(a, b api.Holder) int {
				return cmp.Or(owns[a.Node]-owns[b.Node], strings.Compare(a.Node, b.Node))
			}).Node
			if chain.Owner != nil && chain.Owner.Node == to {
				return nil
			}
			_, err = c.holdfast("chain", "handover", chain.ID, "--to", to)
			return errors.Join(err, errors.New("another node owns it"))
		})
		owns[to]++
	}
}

// createKeys returns a writer for each key in etcd. A value is as large as the database of a tenant.
func (c *sickCell) createKeys() (writers []*sickWriter) {
	for k := 0; k < sickTenants && c.etcd != ""; k++ {
		put, _ := json.Marshal(map[string][]byte{"key": fmt.Appendf(nil, "t%d", k), "value": make([]byte, 8<<10)})
		w := &sickWriter{next: k, write: func(ctx context.Context, through int) error {
			return c.call(ctx, http.MethodPost, through, 2379, "/v3/kv/put", string(put), nil)
		}}
		c.until("write to etcd", func() error { return w.write(c.ctx, 2) })
		writers = append(writers, w)
	}
	return writers
}

// lead makes machine i the leader of both clusters.
func (c *sickCell) lead(i int) {
	node := fmt.Sprintf("n%d", i)
	c.status(node+" leads", func(s *api.ClusterStatus) bool {
		if s.Leader != nil && s.Leader.Node == node {
			return true
		}
		_, _ = c.holdfast("raft", "transfer", node)
		return false
	})
	if c.etcd == "" {
		return
	}
	c.until(node+" leads etcd", func() error {
		var s struct {
			Header struct {
				Member string `json:"member_id"`
			}
			Leader string
		}
		err := c.call(c.ctx, http.MethodPost, i, 2379, "/v3/maintenance/status", "{}", &s)
		if err != nil || s.Leader == s.Header.Member {
			return err
		}
		for j := 1; j <= c.nodes; j++ { // all but the leader refuse
			_ = c.call(c.ctx, http.MethodPost, j, 2379, "/v3/maintenance/transfer-leadership", `{"targetID":"`+s.Header.Member+`"}`, nil)
		}
		return errors.New("another member leads")
	})
}

// byOwner separates the tenants that the first machine owns from the others.
func (c *sickCell) byOwner(tenants []*sickWriter) (own, others []*sickWriter) {
	for _, w := range tenants {
		var shown struct{ Owner string }
		c.until("find the owner", func() error { return c.call(c.ctx, http.MethodGet, 2, 8001, "/t/"+w.name, "", &shown) })
		if shown.Owner == "n1" {
			own = append(own, w)
		} else {
			others = append(others, w)
		}
	}
	return own, others
}

// statusOfVictim returns the beginning of the entry of holdfast status that is about the first
// machine, or else of one that mentions it, or else the count of nodes.
func (c *sickCell) statusOfVictim() string {
	out, err := c.holdfast("status")
	if err != nil {
		out += "\nerror n1 is not named: " + strings.Join(strings.Fields(err.Error()), " ")
	}
	c.t.Log(out)
	said, best := "nothing", 0
	for entry := range strings.Lines(regexp.MustCompile(`\n +`).ReplaceAllString(out, " ")) {
		label, text, _ := strings.Cut(strings.Join(strings.Fields(entry), " "), " ")
		rank := 0
		switch {
		case label == "nodes":
			rank, text = 1, "only: "+text
		case label == "leader" || label == "voters":
		case strings.HasPrefix(text, "n1"):
			rank = 3
		case regexp.MustCompile(`\bn1\b`).MatchString(text):
			rank = 2
		}
		if rank > best {
			said, best = text, rank
		}
	}
	if words := strings.Fields(said); len(words) > 24 {
		said = strings.Join(words[:24], " ") + " …"
	}
	return strings.ReplaceAll(said, "|", `\|`)
}
