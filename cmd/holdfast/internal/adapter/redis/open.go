package redis

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
)

const (
	oldestVersion = 7 // it brought functions
	checkTimeout  = 20 * time.Second
)

// machine is what all servers of an adapter have in common. It does not change.
type machine struct {
	adapter.Config
	program  string // the path of redis-server
	settings settings
	secrets  secrets
}

// Open checks the variables, the program and the settings, and creates the directory.
func Open(cfg adapter.Config) (adapter.Database, error) {
	if err := adapter.CheckKind(cfg.Dir, adapter.Redis); err != nil {
		return nil, err
	}
	m := &machine{Config: cfg}
	var err error
	m.secrets, err = readSecrets(cfg)
	if err != nil {
		return nil, err
	}
	m.settings, err = readSettings(cfg.Settings)
	if cfg.UnlessInUse(err) != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	m.program, err = findProgram(ctx, cmp.Or(variable(cfg, "REDIS_SERVER"), "redis-server"))
	if err != nil {
		return nil, err
	}
	if err := datadir.MakeDirs(cfg.Dir); err != nil {
		return nil, err
	}
	if err := m.trySettings(ctx); err != nil {
		return nil, err
	}
	if err := m.tryServing(ctx); err != nil {
		return nil, err
	}
	return func(dir string) adapter.Server { return &server{machine: m, dir: dir} }, nil
}

func variable(cfg adapter.Config, name string) string {
	value, _ := cfg.Env(name)
	return value
}

func readSecrets(cfg adapter.Config) (secrets, error) {
	s := secrets{
		clients:  []string{variable(cfg, "REDIS_PASSWORD")},
		replicas: []string{variable(cfg, "REDIS_SECRET")},
		backup:   variable(cfg, "REDIS_BACKUP_PASSWORD"),
	}
	host, err := netip.ParseAddr(cfg.Host)
	if err != nil {
		return s, err
	}
	if !host.IsLoopback() && (s.clients[0] == "" || s.replicas[0] == "") {
		return s, fmt.Errorf("other machines can reach %s: set REDIS_PASSWORD and REDIS_SECRET", host)
	}
	if previous := variable(cfg, "REDIS_PASSWORD_FALLBACK"); previous != "" {
		if s.clients[0] == "" {
			return s, errors.New("REDIS_PASSWORD_FALLBACK is set without REDIS_PASSWORD: set both, or neither")
		}
		s.clients = append(s.clients, previous)
	}
	if previous := variable(cfg, "REDIS_SECRET_FALLBACK"); previous != "" {
		s.replicas = append(s.replicas, previous)
	}
	return s, nil
}

// findProgram returns the absolute path of a redis-server that is new enough.
func findProgram(ctx context.Context, name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf(`%w: run "apt install redis-server", or set REDIS_SERVER to its path`, err)
	}
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("cannot run %s: %w", path, err)
	}
	version := regexp.MustCompile(` v=(\d+)\S*`).FindStringSubmatch(string(out))
	if version == nil {
		return "", fmt.Errorf("%s is not a Redis server: its version is %.80q", path, out)
	}
	if major, _ := strconv.Atoi(version[1]); major < oldestVersion {
		return "", fmt.Errorf("%s has%s: install Redis %d or later", path, version[0], oldestVersion)
	}
	return filepath.Abs(path)
}

// trySettings lets Redis parse the operator's settings. Without a port, it ends right after that.
func (m *machine) trySettings(ctx context.Context) error {
	if m.Settings == "" {
		return nil
	}
	cmd := exec.CommandContext(ctx, m.program, "-")
	cmd.Dir = m.Dir
	cmd.Stdin = strings.NewReader(m.settings.text() + "port 0\nlogfile " + os.DevNull + "\n")
	out, err := cmd.CombinedOutput()
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
		return fmt.Errorf("cannot run %s: %w", m.program, err)
	}
	if !bytes.Contains(out, []byte("FATAL CONFIG FILE ERROR")) {
		return nil
	}
	_, reason, found := strings.Cut(string(out), ">>> ") // before it is a line number of the generated text
	if !found {
		reason = string(out)
	}
	reason = strings.ReplaceAll(strings.TrimSpace(reason), "\n", ": ")
	return fmt.Errorf("%s: redis-server refuses %s", m.Settings, reason)
}
