package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/gomodule/redigo/redis"
)

const (
	sentinelPort   = 26379
	firstRedisPort = 6401
)

// sentinelServer has the settings that the manual of Sentinel advises: a server that restarts has its data,
// and a primary without a replica refuses writes. A full sync starts at once, as in examples/redis.
const sentinelServer = `protected-mode no
save ""
appendonly yes
min-replicas-to-write 1
min-replicas-max-lag 10
repl-diskless-sync-delay 0
`

// sentinel has a Redis Sentinel on each control machine, which watches all tenants. The copies of a tenant
// never move.
type sentinel struct {
	*site
	pools []*redis.Pool // one for each control machine
	first atomic.Int32  // the sentinel that is asked first
}

func newSentinel(s *site) manager { return &sentinel{site: s} }

func (s *sentinel) start(ctx context.Context) error {
	// A sentinel that has lost an election waits twice failover-timeout. Its default is three minutes.
	watch := fmt.Sprintln("port", sentinelPort)
	for _, t := range s.tenants {
		port, homes := firstRedisPort+t.number, s.homes(t)
		watch += fmt.Sprintln("sentinel monitor", t.name, homes[0].host, port, 2) +
			fmt.Sprintln("sentinel down-after-milliseconds", t.name, s.lease.Milliseconds()) +
			fmt.Sprintln("sentinel failover-timeout", t.name, 2*s.lease.Milliseconds())
		for i, m := range homes {
			settings := fmt.Sprintf("%sport %d\ndir %q\n", sentinelServer, port, filepath.Join(m.copies, t.name))
			if i > 0 {
				settings += fmt.Sprintln("replicaof", homes[0].host, port)
			}
			if err := os.WriteFile(filepath.Join(m.dir, t.name+".conf"), []byte(settings), 0o600); err != nil {
				return err
			}
		}
	}
	for _, m := range s.control {
		if err := os.WriteFile(filepath.Join(m.dir, "sentinel.conf"), []byte(watch), 0o600); err != nil {
			return err
		}
		s.pools = append(s.pools, &redis.Pool{
			MaxIdle: 2 * len(s.tenants),
			DialContext: func(ctx context.Context) (redis.Conn, error) {
				return dialRedis(ctx, endpoint{address: m.address(sentinelPort)})
			},
		})
	}
	for _, m := range slices.Concat(s.data, s.control) {
		if err := s.boot(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// boot starts each program with the settings that it has last written, so a server has its last role.
func (s *sentinel) boot(_ context.Context, m *machine) error {
	if slices.Contains(s.control, m) {
		_, err := m.spawn("sentinel", "redis-sentinel", filepath.Join(m.dir, "sentinel.conf"))
		return err
	}
	for _, t := range s.tenants {
		if !slices.Contains(s.homes(t), m) {
			continue
		}
		if err := os.MkdirAll(filepath.Join(m.copies, t.name), 0o700); err != nil {
			return err
		}
		if _, err := m.spawn(t.name, "redis-server", filepath.Join(m.dir, t.name+".conf")); err != nil {
			return err
		}
	}
	return nil
}

// ask sends a subcommand of SENTINEL to one of them.
func (s *sentinel) ask(ctx context.Context, i int32, args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout/2)
	defer cancel()
	conn, err := s.pools[i].GetContext(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return redis.DoContext(conn, ctx, "SENTINEL", args...)
}

// primary asks the sentinel that has last answered. It need not check the server's role, because a replica
// refuses the write that follows.
func (s *sentinel) primary(ctx context.Context, t tenant) (endpoint, error) {
	i := s.first.Load()
	address, err := redis.Strings(s.ask(ctx, i, "GET-MASTER-ADDR-BY-NAME", t.name))
	if err != nil {
		if ctx.Err() == nil {
			s.first.Store((i + 1) % int32(len(s.pools)))
		}
		return endpoint{}, err
	}
	return endpoint{address: net.JoinHostPort(address[0], address[1])}, nil
}

// copies fails until every sentinel is ready for another failover.
func (s *sentinel) copies(ctx context.Context, t tenant) ([]copyState, error) {
	primary, err := s.primary(ctx, t)
	if err != nil {
		return nil, err
	}
	for i := range int32(len(s.pools)) {
		if err := s.ready(ctx, i, t, primary.address); err != nil {
			return nil, fmt.Errorf("the sentinel on %s: %w", s.control[i].name, err)
		}
	}
	var copies []copyState
	for _, m := range s.homes(t) {
		c := copyState{machine: m, endpoint: endpoint{address: m.address(firstRedisPort + t.number)}}
		info, err := replicationInfo(ctx, c.endpoint)
		c.primary = strings.Contains(info, "role:master")
		follows := strings.Contains(info, "master_host:"+s.machineAt(primary.address).host+"\r") &&
			strings.Contains(info, "master_link_status:up")
		c.sound = err == nil && (follows || c.primary && m.has(primary.address))
		copies = append(copies, c)
	}
	return copies, nil
}

// ready fails unless a sentinel names this primary, and sees it, both replicas and both other sentinels well.
func (s *sentinel) ready(ctx context.Context, i int32, t tenant, primary string) error {
	master, err := redis.StringMap(s.ask(ctx, i, "MASTER", t.name))
	if err != nil {
		return err
	}
	if at := net.JoinHostPort(master["ip"], master["port"]); at != primary || master["flags"] != "master" {
		return fmt.Errorf("it sees %s as %s", at, master["flags"])
	}
	if master["num-slaves"] != "2" || master["num-other-sentinels"] != "2" {
		return errors.New("it has not yet found all replicas and sentinels")
	}
	replicas, err := redis.Values(s.ask(ctx, i, "REPLICAS", t.name))
	for _, fields := range replicas {
		if r, _ := redis.StringMap(fields, nil); r["flags"] != "slave" || r["master-link-status"] != "ok" {
			return fmt.Errorf("it sees %s as %s, with its link %s", r["name"], r["flags"], r["master-link-status"])
		}
	}
	return err
}

func replicationInfo(ctx context.Context, e endpoint) (string, error) {
	conn, err := dialRedis(ctx, e)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return redis.String(redis.DoContext(conn, ctx, "INFO", "replication"))
}

func (s *sentinel) stop(ctx context.Context, m *machine) error {
	if err := s.drain(ctx, m); err != nil {
		return err
	}
	m.signal(syscall.SIGTERM, anyProcess)
	return await(ctx, m.idle)
}

// drain asks for a failover of each primary on the machine, until none is left. That is the only planned
// switch that Sentinel has.
func (s *sentinel) drain(ctx context.Context, m *machine) error {
	return await(ctx, func() error {
		var left error
		for _, t := range s.tenants {
			e, err := s.primary(ctx, t)
			if err == nil && m.has(e.address) {
				_, err = s.ask(ctx, s.first.Load(), "FAILOVER", t.name) // refused while one is under way
				err = errors.Join(fmt.Errorf("%s is still the primary of %s", m.name, t.name), err)
			}
			left = errors.Join(left, err)
		}
		return left
	})
}

func (*sentinel) undrain(context.Context, *machine) error { return nil }
