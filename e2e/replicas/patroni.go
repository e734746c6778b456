package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	firstPostgresPort = 5501
	firstPatroniPort  = 8001
)

// patroni has an etcd on each control machine, and a Patroni for each copy. The copies never move.
type patroni struct {
	*site
	etcd etcd
}

func newPatroni(s *site) manager { return &patroni{site: s, etcd: etcd{members: s.control}} }

// start lets one tenant begin after the other, so that each has its primary on its first home.
func (p *patroni) start(ctx context.Context) error {
	if p.lease < 3*time.Second || p.lease%time.Second != 0 {
		return fmt.Errorf("the lease is %v, but Patroni needs whole seconds, and at least 3", p.lease)
	}
	for _, m := range p.control {
		if err := p.etcd.boot(m); err != nil {
			return err
		}
	}
	if _, err := p.leader(ctx); err != nil {
		return err
	}
	for _, t := range p.tenants {
		if err := p.create(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

// create has a time limit of its own, because tenants that begin in turn can outlast that of a run.
func (p *patroni) create(ctx context.Context, t tenant) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
	defer cancel()
	for _, m := range p.homes(t) {
		if err := p.spawn(m, t); err != nil {
			return err
		}
		if err := await(ctx, func() error { _, err := p.primary(ctx, t); return err }); err != nil {
			return err
		}
	}
	return nil
}

func (p *patroni) boot(_ context.Context, m *machine) error {
	if slices.Contains(p.control, m) {
		return p.etcd.boot(m)
	}
	for _, t := range p.tenants {
		if slices.Contains(p.homes(t), m) {
			if err := p.spawn(m, t); err != nil {
				return err
			}
		}
	}
	return nil
}

type object = map[string]any

func (p *patroni) spawn(m *machine, t tenant) error {
	shared, err := p.shared()
	if err != nil {
		return err
	}
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(programs) == 0 {
		return errors.New(`PostgreSQL is missing: run "apt install postgresql"`)
	}
	var hosts []string
	for _, c := range p.control {
		hosts = append(hosts, c.address(etcdPort))
	}
	rest, server := m.address(firstPatroniPort+t.number), m.address(firstPostgresPort+t.number)
	text, _ := json.Marshal(object{ // JSON is YAML
		"scope": t.name, "name": m.name, "etcd3": object{"hosts": hosts},
		"restapi": object{"listen": rest, "connect_address": rest},
		"bootstrap": object{
			"dcs":    shared,
			"initdb": []any{"data-checksums", object{"wal-segsize": "1"}, object{"encoding": "UTF8"}},
			"post_bootstrap": fmt.Sprintf(
				`psql -c "CREATE ROLE app LOGIN PASSWORD '%s'; GRANT CREATE ON SCHEMA public TO app"`, clientPassword),
		},
		"postgresql": object{
			"listen": server, "connect_address": server, "bin_dir": slices.Max(programs),
			"data_dir": filepath.Join(m.copies, t.name), "pgpass": filepath.Join(m.dir, t.name+".pgpass"),
			"parameters": object{"unix_socket_directories": "", "password_encryption": "scram-sha-256"},
			"basebackup": object{"checkpoint": "fast"},
			"pg_hba":     []string{"host all,replication all all scram-sha-256"},
			"authentication": object{
				"superuser":   object{"username": "postgres", "password": "patroni"},
				"replication": object{"username": "replica", "password": "patroni"},
			},
		},
	})
	file := filepath.Join(m.dir, t.name+".yaml")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	_, err = m.spawn(t.name, append(asUser("postgres"), "env", "HOME="+m.dir, "LC_ALL=C", "patroni", file)...)
	return err
}

// shared returns the settings of all copies. Those of the servers are the example's.
//
// Patroni renews its key as often as Holdfast its lease, and ttl is at least loop_wait + 2 * retry_timeout,
// as its manual demands. Debian 12 has Patroni 3.0, which has no least ttl.
func (p *patroni) shared() (object, error) {
	text, err := os.ReadFile(filepath.Join(p.root, "examples", "postgres", "postgresql.conf"))
	parameters := object{}
	for _, setting := range regexp.MustCompile(`(?m)^(\w+) = (\S+)`).FindAllStringSubmatch(string(text), -1) {
		parameters[setting[1]] = setting[2]
	}
	ttl := int(p.lease.Seconds())
	loop := max(1, ttl/5)
	return object{
		"ttl": ttl, "loop_wait": loop, "retry_timeout": (ttl - loop) / 2,
		"synchronous_mode": true, "synchronous_mode_strict": true, "synchronous_node_count": 1,
		"postgresql": object{
			"parameters": parameters, "use_pg_rewind": true,
			"remove_data_directory_on_rewind_failure": true, "remove_data_directory_on_diverged_timelines": true,
		},
	}, err
}

func (*patroni) isAdapter(p process) bool { return p.name == "patroni" }

func (p *patroni) leader(ctx context.Context) (*machine, error) { return p.etcd.leader(ctx) }

// keys returns what etcd has about a tenant, and the machine that has its leader key.
func (p *patroni) keys(ctx context.Context, t tenant) (map[string][]byte, *machine, error) {
	keys, err := p.etcd.list(ctx, "/service/"+t.name+"/")
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(p.data, func(m *machine) bool { return m.name == string(keys["leader"]) })
	if i < 0 {
		return nil, nil, errors.New("it has no leader key")
	}
	return keys, p.data[i], nil
}

func (*patroni) login(m *machine, t tenant) endpoint {
	return endpoint{m.address(firstPostgresPort + t.number), "app", clientPassword}
}

// primary need not check the server's role, because a standby refuses the write that follows.
func (p *patroni) primary(ctx context.Context, t tenant) (endpoint, error) {
	_, m, err := p.keys(ctx, t)
	if err != nil {
		return endpoint{}, err
	}
	return p.login(m, t), nil
}

// copies fails until the tenant has a synchronous standby, without which it cannot fail over.
func (p *patroni) copies(ctx context.Context, t tenant) ([]copyState, error) {
	keys, primary, err := p.keys(ctx, t)
	if err != nil {
		return nil, err
	}
	var synchronous struct {
		Leader  string
		Standby string `json:"sync_standby"`
	}
	err = json.Unmarshal(keys["sync"], &synchronous)
	if err != nil || synchronous.Leader != primary.name || synchronous.Standby == "" {
		return nil, errors.New("it has no synchronous standby")
	}
	var status struct {
		Replication []struct {
			Name  string `json:"application_name"`
			State string
		}
	}
	if err := call(ctx, primary.address(firstPatroniPort+t.number)+"/primary", nil, &status); err != nil {
		return nil, err
	}
	streams := map[string]bool{primary.name: true}
	for _, r := range status.Replication {
		streams[r.Name] = r.State == "streaming"
	}
	var copies []copyState
	for _, m := range p.homes(t) {
		var member struct{ State string }
		runs := json.Unmarshal(keys["members/"+m.name], &member) == nil && member.State == "running"
		copies = append(copies, copyState{
			machine: m, endpoint: p.login(m, t), primary: m == primary, sound: runs && streams[m.name],
		})
	}
	return copies, nil
}

func (p *patroni) describe(ctx context.Context, t tenant) string {
	keys, err := p.etcd.list(ctx, "/service/"+t.name+"/")
	delete(keys, "config")
	return fmt.Sprintf("%s (%v)", keys, err)
}

func (p *patroni) stop(ctx context.Context, m *machine) error {
	if err := p.drain(ctx, m); err != nil {
		return err
	}
	m.signal(syscall.SIGTERM, p.isAdapter)
	return await(ctx, func() error {
		// A Patroni that is stopped while it restarts its server leaves that running.
		if !slices.ContainsFunc(m.processes(), p.isAdapter) {
			m.signal(syscall.SIGINT, p.store.isServer)
		}
		return m.idle()
	})
}

// drain asks for a switchover of all primaries on the machine at once, as patronictl would.
func (p *patroni) drain(ctx context.Context, m *machine) error {
	failures := make([]error, len(p.tenants))
	var all sync.WaitGroup
	for i, t := range p.tenants {
		all.Go(func() {
			failures[i] = await(ctx, func() error {
				if _, primary, err := p.keys(ctx, t); err != nil || primary != m {
					return err
				}
				return call(ctx, m.address(firstPatroniPort+t.number)+"/switchover", object{"leader": m.name}, nil)
			})
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

func (*patroni) undrain(context.Context, *machine) error { return nil }
