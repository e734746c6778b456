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

// This file has what the tests know of the adapters in examples.

// clientPassword is that of all tenants. The adapters require one on other addresses than loopback.
const clientPassword = "tenants"

func (h *holdfast) adapter() string {
	return filepath.Join(h.root, "examples", h.store.name(), "adapter.py")
}

// adapterCommand uses Debian's Python, which has psycopg2.
func (h *holdfast) adapterCommand(m *machine) string {
	return fmt.Sprintf("exec env %[1]s_PASSWORD=%[2]s %[1]s_SECRET=replicas /usr/bin/python3 -B %[3]q %[4]q %[5]s",
		strings.ToUpper(h.store.name()), clientPassword, h.adapter(), m.copies, m.host)
}

func (h *holdfast) isAdapter(p process) bool { return len(p.args) > 2 && p.args[2] == h.adapter() }

func (h *holdfast) login(address string) endpoint {
	if h.store.name() == "redis" {
		return endpoint{address, "default", clientPassword}
	}
	return endpoint{address, "app", clientPassword}
}

// readReplica logs in as the adapter does, since a replica lets no client in.
func (h *holdfast) readReplica(ctx context.Context, c copyState) ([]int64, error) {
	host, port, err := net.SplitHostPort(c.endpoint.address)
	if err != nil {
		return nil, err
	}
	if h.store.name() == "postgres" {
		return readWithPsql(ctx, c.machine, "@holdfast-"+host, port)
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

func readWithPsql(ctx context.Context, m *machine, socket, port string) ([]int64, error) {
	args := append(asUser("postgres"), "psql", "-XAt", "-h", socket, "-p", port, "-c", "SELECT value FROM writes")
	out, err := m.command(ctx, args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("psql: %w: %.200s", err, out)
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
