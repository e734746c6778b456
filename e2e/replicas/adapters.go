package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// This file has what the tests know of the adapters.

// clientPassword is that of all tenants. The adapters require one on other addresses than loopback.
const clientPassword = "tenants"

// redisMemoryBytes is the maxmemory of each Redis.
const redisMemoryBytes = 24 << 20

func (h *holdfast) settingsFile() string { return filepath.Join(h.control[0].dir, "settings.conf") }

// writeSettings adds limits that clients can reach to the settings of the example.
func (h *holdfast) writeSettings() error {
	text, err := os.ReadFile(filepath.Join(h.root, "examples", h.store.name(), h.store.settingsName()))
	if err != nil {
		return err
	}
	if h.store.name() == "redis" {
		text = fmt.Appendf(text, "maxmemory %d\nmaxclients 100\n", redisMemoryBytes)
	}
	return os.WriteFile(h.settingsFile(), text, 0o644)
}

// adapterCommand returns the adapter for a start of a machine. Debian's Python has psycopg2.
func (h *holdfast) adapterCommand(m *machine, first bool) string {
	store := h.store.name()
	adapter := fmt.Sprintf("%q adapter %s --settings %q", h.holdfast, store, h.settingsFile())
	if first && h.python != "" {
		adapter = fmt.Sprintf("/usr/bin/python3 -B %q", filepath.Join(h.python, "examples", store, "adapter.py"))
	}
	return fmt.Sprintf("exec env %[1]s_PASSWORD=%[2]s %[1]s_SECRET=replicas %[3]s %[4]q %[5]s",
		strings.ToUpper(store), clientPassword, adapter, m.copies, m.host)
}

func (h *holdfast) isAdapter(p process) bool { return len(p.args) > 1 && p.args[1] == "adapter" }

func (h *holdfast) login(address string) endpoint {
	if h.store.name() == "redis" {
		return endpoint{address, "default", clientPassword}
	}
	return endpoint{address, "app", clientPassword}
}

// readReplica logs in as the adapter does, since a replica lets no client in.
func (h *holdfast) readReplica(ctx context.Context, c copyState) ([]int64, error) {
	if h.store.name() == "postgres" {
		return readWithPsql(ctx, c)
	}
	_, port, err := net.SplitHostPort(c.endpoint.address)
	if err != nil {
		return nil, err
	}
	settings := regexp.MustCompile(`(?s)\nport ` + port + `\n.*\nuser adapter on >(\w+)`)
	files, _ := filepath.Glob(filepath.Join(c.machine.copies, "*", "redis.conf"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if match := settings.FindSubmatch(text); match != nil {
			return readFrom(ctx, h.store, endpoint{c.endpoint.address, "adapter", string(match[1])})
		}
	}
	return nil, fmt.Errorf("no redis.conf on %s has the port %s", c.machine.name, port)
}

// superuser runs statements at a PostgreSQL server, and returns what they print.
func superuser(ctx context.Context, c copyState, statements ...string) ([]byte, error) {
	host, port, err := net.SplitHostPort(c.endpoint.address)
	if err != nil {
		return nil, err
	}
	args := append(asUser("postgres"), "psql", "-XAt", "-v", "ON_ERROR_STOP=1", "-h", "@holdfast-"+host, "-p", port)
	for _, statement := range statements {
		args = append(args, "-c", statement)
	}
	out, err := c.machine.command(ctx, args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("psql: %w: %.200s", err, out)
	}
	return out, nil
}

func readWithPsql(ctx context.Context, c copyState) ([]int64, error) {
	out, err := superuser(ctx, c, "SELECT value FROM writes")
	if err != nil {
		return nil, err
	}
	var stored []int64
	for word := range strings.FieldsSeq(string(out)) {
		value, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("psql printed %.200q", out)
		}
		stored = append(stored, value)
	}
	return stored, nil
}
