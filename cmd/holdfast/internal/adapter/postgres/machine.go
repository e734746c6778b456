package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/shirou/gopsutil/v4/disk"
	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
)

const (
	fillsMax = 2 // base backups at once
	checkMax = time.Minute
)

// machine is what all copies of an adapter share.
type machine struct {
	adapter.Config
	password string   // of app; "" = none is needed
	secrets  []string // a primary uses the first, and a replica tries all
	user     string   // that runs the servers
	environ  []string // of the servers and tools
	programs programs
	settings settings
	usage    func(dir string) (*disk.UsageStat, error)

	turns    chan struct{} // has an element for each base backup that runs
	copied   atomic.Uint64 // grows while any of them advances
	template chan struct{} // has an element while the empty database is looked for or made
	ports    sync.Mutex
}

// Open checks the machine and the settings, and creates the directory. A process of root becomes one of the
// user postgres, because PostgreSQL refuses root.
func Open(cfg adapter.Config) (adapter.Database, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("the PostgreSQL adapter needs Linux")
	}
	if err := adapter.CheckKind(cfg.Dir, adapter.Postgres); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkMax)
	defer cancel()
	m := &machine{
		Config:   cfg,
		usage:    disk.Usage,
		turns:    make(chan struct{}, fillsMax),
		template: make(chan struct{}, 1),
	}
	if err := m.readSecrets(); err != nil {
		return nil, err
	}
	if err := m.readSettings(); err != nil {
		return nil, err
	}
	if err := m.becomeUser(); err != nil {
		return nil, err
	}
	m.environ = cleanEnviron()
	named, _ := cfg.Env("POSTGRES_BIN")
	var err error
	m.programs, err = findPrograms(ctx, named)
	if err != nil {
		return nil, err
	}
	if err := m.trySettings(ctx); err != nil {
		return nil, err
	}
	return func(dir string) adapter.Server { return newController(m, dir) }, nil
}

func (m *machine) readSecrets() error {
	m.password, _ = m.Env("POSTGRES_PASSWORD")
	secret, _ := m.Env("POSTGRES_SECRET")
	m.secrets = []string{secret}
	if fallback, _ := m.Env("POSTGRES_SECRET_FALLBACK"); fallback != "" {
		m.secrets = append(m.secrets, fallback)
	}
	ip, err := netip.ParseAddr(m.Host)
	if err != nil {
		return err
	}
	if !ip.IsLoopback() && (m.password == "" || secret == "") {
		return fmt.Errorf("other machines can reach %s: set POSTGRES_PASSWORD and POSTGRES_SECRET", m.Host)
	}
	return nil
}

// readSettings runs before the process gives up root, who may be the only reader of the file.
func (m *machine) readSettings() error {
	text, err := adapter.ReadSettings(m.Settings)
	if err != nil {
		return err
	}
	m.settings, err = newSettings(text)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Settings, err)
	}
	if m.settings.noSlots {
		m.Logger.Warn("max_replication_slots is 0, so only wal_keep_size is kept for replicas", "file", m.Settings)
	}
	for _, name := range m.settings.ignored {
		m.Logger.Warn("ignoring a setting that the adapter chooses", "file", m.Settings, "setting", name)
	}
	return nil
}

// trySettings fails if no installed version serves with the settings. One that only an unused version refuses
// must not stop the other tenants.
func (m *machine) trySettings(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "holdfast-postgres-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = os.WriteFile(filepath.Join(dir, "postgresql.conf"), []byte(m.settings.text), 0o600)
	}
	if err != nil { // a full disk must not keep the copies from being sealed
		m.Logger.Warn("cannot let PostgreSQL check the settings", "error", err)
		return nil
	}
	var refusal error
	for _, v := range m.programs.installed() {
		out, err := m.command(ctx, v.path("postgres"), "-D", dir, "-C", "port").CombinedOutput()
		switch line, why := m.settings.blame(string(out)); {
		case err == nil:
			err = m.UnlessInUse(m.tryServing(ctx, v))
		case line > 0:
			err = fmt.Errorf("%s: line %d: PostgreSQL %d refuses it: %s", m.Settings, line, v.major, why)
		default:
			err = fmt.Errorf("PostgreSQL %d refuses the settings: %w: %s", v.major, err, oneLine(string(out)))
		}
		if err == nil {
			return nil
		}
		refusal = cmp.Or(refusal, err)
	}
	return refusal
}

// becomeUser creates the directory of the copies, and gives up root.
func (m *machine) becomeUser() error {
	if os.Getuid() == 0 {
		if err := giveUpRoot(m.Dir); err != nil {
			return err
		}
	}
	syscall.Umask(0o077)
	self, err := user.LookupId(strconv.Itoa(os.Getuid()))
	if err != nil {
		return fmt.Errorf("PostgreSQL needs a user with a name: %w", err)
	}
	m.user = self.Username
	err = datadir.MakeDirs(m.Dir)
	if err == nil {
		err = unix.Access(m.Dir, unix.W_OK|unix.X_OK)
	}
	if err != nil {
		return fmt.Errorf(`the user %s cannot write to %s: %w: choose another directory, `+
			`or give it to that user and run "chmod a+x" on those above it`, m.user, m.Dir, err)
	}
	return nil
}

// giveUpRoot makes the process one of the user postgres, who gets the directory if that is unused.
func giveUpRoot(dir string) error {
	owner, err := user.Lookup("postgres")
	if err != nil {
		return fmt.Errorf(`PostgreSQL does not run as root: %w: run "apt install postgresql", or use another user`, err)
	}
	uid, _ := strconv.Atoi(owner.Uid) // both are numbers on Linux
	gid, _ := strconv.Atoi(owner.Gid)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		if err := os.Chown(dir, uid, gid); err != nil {
			return err
		}
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("cannot become the user postgres: %w", err)
	}
	return nil
}

// cleanEnviron removes the variables that would redirect connections from this process. It returns the
// environment for the servers, which has no secret of the adapter.
func cleanEnviron() (environ []string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		switch {
		case strings.HasPrefix(name, "PG"):
			_ = os.Unsetenv(name) // it fails only on Windows
		case !strings.HasPrefix(name, "POSTGRES_") && name != "HOLDFAST_TOKEN":
			environ = append(environ, variable)
		}
	}
	return append(environ, "LC_ALL=C") // the output of tools is parsed
}

// port returns the port in a chain's label, or else the one that the copy has chosen.
func (m *machine) port(ctx context.Context, home, label string) (int, error) {
	if label == "" {
		var err error
		label, err = m.choosePort(ctx, filepath.Join(home, "port"))
		if err != nil {
			return 0, err
		}
	}
	port, err := strconv.ParseUint(label, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("the port is %q, but must be 1 to 65535: correct the chain's label port", label)
	}
	return int(port), nil
}

// choosePort returns the port in a file, and first puts a free one there if it is missing. Outgoing
// connections get higher ones.
func (m *machine) choosePort(ctx context.Context, file string) (string, error) {
	m.ports.Lock()
	defer m.ports.Unlock()
	if port, err := os.ReadFile(file); !errors.Is(err, os.ErrNotExist) {
		return string(port), err
	}
	copies, err := os.ReadDir(m.Dir)
	if err != nil {
		return "", err
	}
	taken := map[string]bool{}
	for _, c := range copies {
		port, _ := os.ReadFile(filepath.Join(m.Dir, c.Name(), "port")) // most have none
		taken[string(port)] = true
	}
	for ctx.Err() == nil {
		port := strconv.Itoa(20000 + rand.IntN(12768))
		if taken[port] {
			continue
		}
		probe, err := net.Listen("tcp", net.JoinHostPort(m.Host, port))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return "", err
		}
		probe.Close()
		return port, datadir.WriteFile(file, []byte(port))
	}
	return "", ctx.Err()
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
