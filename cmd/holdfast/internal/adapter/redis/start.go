package redis

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Files in the directory of a copy.
const (
	configFile     = "redis.conf"
	logFile        = "redis.log"
	dumpFile       = "dump.rdb"
	unreadableFile = "unreadable.rdb" // the last dump that the server could not load
	markFile       = "position"
)

// configHeader begins configFile, unless another adapter has run the copy since.
const configHeader = "# holdfast adapter redis writes this file at each start of the server.\n"

// start makes sure that a server runs and listens. A new one is sealed, and lets nobody in.
func (s *server) start(ctx context.Context, step holder.Step) error {
	if s.process != nil && (s.killed || s.process.ended()) {
		if err := s.bury(); err != nil {
			return err
		}
	}
	if s.process == nil {
		if err := s.launch(cmp.Or(step.Labels["port"], "0")); err != nil {
			return err
		}
	}
	for s.link == nil {
		probe, err := new(net.Dialer).DialContext(ctx, "tcp", s.address)
		switch {
		case err == nil:
			probe.Close()
			s.link = newLink(s.address, s.password)
		case s.process.ended():
			return s.process.failure()
		case sleep.For(ctx, pollEvery) != nil:
			return fmt.Errorf("redis-server does not listen yet: %w", err)
		}
	}
	return nil
}

// bury forgets a server that has ended. If it could not load its file, the next one starts empty, so that
// a primary can fill it.
func (s *server) bury() error {
	if !s.killed && s.process.err != nil {
		s.Logger.Warn("a server has ended", "dir", s.dir, "error", s.process.failure())
	}
	if !s.adopted && blamesDump(s.process.logged()) {
		if err := os.Rename(s.path(dumpFile), s.path(unreadableFile)); err != nil && !os.IsNotExist(err) {
			return err
		}
		s.warn("redis-server cannot load its data, which is kept as %s", s.path(unreadableFile))
	}
	s.Kill()
	return nil
}

// blamesDump reports whether a log says that the server has ended because its file is damaged, or too new.
func blamesDump(log string) bool {
	return strings.Contains(log, "Internal error in RDB reading") || strings.Contains(log, "Fatal error loading the DB")
}

func (s *server) launch(portLabel string) error {
	port, err := freePort(s.Host, portLabel)
	if err != nil {
		return err
	}
	partial, _ := filepath.Glob(s.path("temp-*.rdb")) // of servers that were killed while they saved
	for _, name := range partial {
		os.Remove(name)
	}
	s.run = run{address: net.JoinHostPort(s.Host, port), password: rand.Text(), granted: map[string]grant{}}
	if err := s.readMark(); err != nil {
		return err
	}
	if err := writeConfig(s.path(configFile), s.config(port)); err != nil {
		return err
	}
	s.process, err = spawn(s.program, s.dir)
	return err
}

// writeConfig replaces a server's configuration. On a full volume, it overwrites the old file, which needs no new
// block. That is not atomic, but every start writes the file again.
func writeConfig(path string, text []byte) error {
	full := datadir.WriteFile(path, text)
	if !errors.Is(full, syscall.ENOSPC) && !errors.Is(full, syscall.EDQUOT) {
		return full
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return full
	}
	defer file.Close()
	if _, err := file.Write(text); err != nil {
		return err
	}
	if err := file.Truncate(int64(len(text))); err != nil {
		return err
	}
	return file.Sync()
}

// freePort returns the port in a label if nothing listens there, or any free one for "0".
func freePort(host, label string) (string, error) {
	if _, err := strconv.ParseUint(label, 10, 16); err != nil {
		return "", fmt.Errorf("the chain's label port is %.40q, but must be a number up to 65535", label)
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, label))
	if err != nil {
		return "", err
	}
	defer listener.Close()
	_, port, err := net.SplitHostPort(listener.Addr().String())
	return port, err
}

func (s *server) config(port string) []byte {
	return fmt.Appendf(nil, `%s%smaxclients %d
bind %s
port %s
bind-source-addr %[4]s
replicaof %[4]s 0
replica-announce-ip %[6]q
user %s on >%s ~* &* +@all
`, configHeader, s.settings.text(), s.settings.ceiling(), s.Host, port, s.Node, adapterUser, s.password)
}

func (s *server) path(name string) string { return filepath.Join(s.dir, name) }
