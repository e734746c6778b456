package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

const (
	nodePort = 7400
	httpPort = 7401
	reason   = "a test of faults"
)

// holdfast has servers on the control machines, and agents with an adapter on the data machines.
type holdfast struct {
	*site
	servers []*client.Client // one for each control machine

	mu     sync.Mutex
	agents map[*machine]*os.Process
	first  int // the server that is asked first
}

func newHoldfast(s *site) manager { return &holdfast{site: s, agents: map[*machine]*os.Process{}} }

func (h *holdfast) start(ctx context.Context) error {
	for _, m := range h.control {
		server, err := client.New([]string{m.address(httpPort)}, client.WithRetry(0))
		if err != nil {
			return err
		}
		h.servers = append(h.servers, server)
	}
	if err := h.writeSettings(); err != nil {
		return err
	}
	for _, m := range h.machines() {
		if err := h.boot(ctx, m); err != nil {
			return err
		}
	}
	if err := await(ctx, func() error {
		nodes, err := h.nodes(ctx)
		if err == nil && len(nodes) < len(h.machines()) {
			return fmt.Errorf("only %d nodes have joined", len(nodes))
		}
		return err
	}); err != nil {
		return err
	}
	// Only the lease shortens a failover. The rest lets drains and balance keep up with the faults.
	if err := h.insist(ctx, "config", "set", fmt.Sprint("lease_ttl=", h.lease), "drop_grace=0s", "cooldown=30s",
		"owner_cooldown=10s", "node_moves_in_max=4", "node_moves_out_max=8"); err != nil {
		return err
	}
	for _, t := range h.tenants {
		spec := api.Spec{Acks: new(1)}
		if t.continues() {
			spec.OnSilence = api.OnSilenceContinue
		}
		if h.retries > 0 { // HAProxy needs a fixed port
			spec.Labels = map[string]string{"port": retriesPort}
		}
		if err := await(ctx, func() error {
			_, err := h.servers[0].PutChain(ctx, t.name, spec)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func (h *holdfast) boot(_ context.Context, m *machine) error {
	// The profile allows short leases: one lasts at least six heartbeat timeouts.
	args := []string{
		h.holdfast, "agent", "--node-id", m.name, "--data-dir", filepath.Join(m.disk, "agent"), "--insecure",
		"--listen", m.address(nodePort), "--http", m.address(httpPort), "--profile", "local",
	}
	for _, server := range h.control {
		args = append(args, "--join", server.address(nodePort))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Contains(h.control, m) {
		args = append(args, "--bootstrap-expect", "3")
	} else {
		args = append(args, "--voter=false", "--adapter", h.adapterCommand(m, h.agents[m] == nil))
	}
	agent, err := m.spawn("agent", args...)
	h.agents[m] = agent
	return err
}

// ask calls f with a server. After a failure, the next call uses another one.
func ask[T any](ctx context.Context, h *holdfast, f func(context.Context, *client.Client) (T, error)) (T, error) {
	h.mu.Lock()
	i := h.first
	h.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, askTimeout/2)
	defer cancel()
	answer, err := f(limited, h.servers[i])
	if err != nil && ctx.Err() == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.first = (i + 1) % len(h.servers)
	}
	return answer, err
}

func (h *holdfast) chain(ctx context.Context, t tenant) (*api.Chain, error) {
	return ask(ctx, h, func(ctx context.Context, c *client.Client) (*api.Chain, error) { return c.Chain(ctx, t.name) })
}

func (h *holdfast) nodes(ctx context.Context) ([]api.Node, error) {
	return ask(ctx, h, func(ctx context.Context, c *client.Client) ([]api.Node, error) { return c.Nodes(ctx) })
}

func (h *holdfast) primary(ctx context.Context, t tenant) (endpoint, error) {
	chain, err := h.chain(ctx, t)
	if err != nil {
		return endpoint{}, err
	}
	if chain.Owner == nil {
		return endpoint{}, errors.New("it is vacant")
	}
	return h.login(chain.Owner.Address), nil
}

func (h *holdfast) copies(ctx context.Context, t tenant) ([]copyState, error) {
	chain, err := h.chain(ctx, t)
	if err != nil {
		return nil, err
	}
	r := chain.Replication
	if chain.Owner == nil || chain.Owner.State != "active" || r == nil || r.Serving == nil || !*r.Serving {
		return nil, errors.New("no primary serves")
	}
	var copies []copyState
	for _, c := range r.Copies {
		m := h.data[slices.IndexFunc(h.data, func(m *machine) bool { return m.name == c.Node })]
		primary := c.Node == chain.Owner.Node
		follows := c.Role == "replica" && c.LagTime != nil && time.Duration(*c.LagTime) < time.Second
		whole := c.Member && c.Error == "" && c.Position != nil && c.Position.Token == chain.Owner.Token
		copies = append(copies, copyState{
			machine: m, endpoint: endpoint{address: string(c.Address)}, primary: primary,
			sound: whole && (primary || follows),
		})
	}
	return copies, nil
}

func (h *holdfast) leader(ctx context.Context) (leader *machine, err error) {
	err = await(ctx, func() error {
		status, err := ask(ctx, h, func(ctx context.Context, c *client.Client) (*api.ClusterStatus, error) {
			return c.Status(ctx)
		})
		for _, m := range h.control {
			if err == nil && status.Leader != nil && status.Leader.Node == m.name {
				leader = m
				return nil
			}
		}
		return errors.Join(errors.New("no leader"), err)
	})
	return leader, err
}

func (h *holdfast) stop(ctx context.Context, m *machine) error {
	h.mu.Lock()
	agent := h.agents[m]
	h.mu.Unlock()
	if err := agent.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return await(ctx, m.idle)
}

// drain first lifts the quarantine of the other machines. After so many faults, they would get no copies for
// minutes, and the drain would be refused.
func (h *holdfast) drain(ctx context.Context, m *machine) error {
	return await(ctx, func() error {
		nodes, err := h.nodes(ctx)
		if err != nil {
			return err
		}
		var own api.Node
		for _, n := range nodes {
			if n.ID == m.name {
				own = n
			} else if n.Eligibility == "quarantined" {
				if err := h.insist(ctx, "node", "uncordon", n.ID, "--reason", reason); err != nil {
					return err
				}
			}
		}
		switch own.Eligibility {
		case "drained":
			return nil
		case "draining":
			return fmt.Errorf("%s still has the copies %+v", m.name, own.Holders)
		}
		out, err := h.command(ctx, "node", "drain", m.name, "--reason", reason)
		return errors.Join(fmt.Errorf("%s is not drained: %s", m.name, out), err)
	})
}

func (h *holdfast) undrain(ctx context.Context, m *machine) error {
	return h.insist(ctx, "node", "uncordon", m.name, "--reason", reason)
}

func (h *holdfast) describe(ctx context.Context, t tenant) string {
	// The output has the error.
	shown, _ := h.command(ctx, "chain", "show", t.name)
	decisions, _ := h.command(ctx, "decisions", "--chain", t.name, "--limit", "12")
	return shown + "\n" + decisions
}

// insist repeats a command until it succeeds.
func (h *holdfast) insist(ctx context.Context, args ...string) error {
	return await(ctx, func() error {
		if out, err := h.command(ctx, args...); err != nil {
			return fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, out)
		}
		return nil
	})
}

func (h *holdfast) command(ctx context.Context, args ...string) (string, error) {
	var addresses []string
	for _, m := range h.control {
		addresses = append(addresses, m.address(httpPort))
	}
	args = append(args, "--addr", strings.Join(addresses, ","))
	out, err := exec.CommandContext(ctx, h.holdfast, args...).CombinedOutput()
	return string(out), err
}
