package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// A machine is a network namespace, and the processes in it. It reaches the others through the namespace
// of this process, in which the clients are.
type machine struct {
	name   string // c1 to c3, d1 to d4
	host   string // its address
	dir    string // for the manager's files and all logs
	disk   string // dir, or the path of volume
	copies string // the directory for the servers' data, on disk; a fault may empty it
	volume *volume
}

// The addresses are from a range that is reserved for network tests.
const (
	subnet = "198.18.0.0/24"
	router = "198.18.0.1"
)

// newMachine creates a machine that is on. Every user may write to its directories. If it is lossy, its
// disk is a [volume].
func newMachine(ctx context.Context, dir, name string, number int, lossy bool) (*machine, error) {
	m := &machine{name: name, host: fmt.Sprint("198.18.0.", number), dir: filepath.Join(dir, name)}
	err := errors.Join(os.MkdirAll(m.dir, 0o777), os.Chmod(m.dir, 0o777))
	m.disk = m.dir
	if err == nil && lossy {
		m.disk = filepath.Join(m.dir, "disk")
		m.volume, err = newVolume(ctx, m.disk)
	}
	if err != nil {
		return nil, err
	}
	m.copies = filepath.Join(m.disk, "copies")
	if err := errors.Join(m.wipe(), m.powerOn(ctx)); err != nil {
		return nil, err
	}
	return m, nil
}

// has reports whether a HOST or HOST:PORT is on this machine.
func (m *machine) has(address string) bool {
	return address == m.host || strings.HasPrefix(address, m.host+":")
}

// address returns HOST:PORT.
func (m *machine) address(port int) string { return fmt.Sprint(m.host, ":", port) }

// command returns a command that runs on the machine. As another user, begin args with those of [asUser].
func (m *machine) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + m.namespace(), "--"}, args...)...)
	cmd.Dir = m.dir
	return cmd
}

// asUser returns the beginning of a command line that runs the rest as a user.
func asUser(name string) []string {
	return []string{"setpriv", "--reuid", name, "--regid", name, "--init-groups", "--"}
}

// spawn starts a program that runs until it is signalled. Its output is appended to LOG.log in m.dir.
func (m *machine) spawn(log string, args ...string) (*os.Process, error) {
	out, err := os.OpenFile(filepath.Join(m.dir, log+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd := m.command(context.Background(), args...)
	cmd.Stdout, cmd.Stderr = out, out
	// Linux may divide the processors among sessions, and each process of PostgreSQL begins its own. In one
	// session, the programs of all machines together would get no more than one of those.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() { _ = cmd.Wait() }() // faults kill it, so its status says nothing
	return cmd.Process, nil
}

func (m *machine) namespace() string { return "/run/netns/" + m.name }

// powerOn gives the machine a new network stack, which knows no connection of the last one.
func (m *machine) powerOn(ctx context.Context) error {
	if err := ip(ctx, "",
		"netns add "+m.name,
		fmt.Sprintf("link add name %s type veth peer name eth0 netns %[1]s", m.name),
		fmt.Sprintf("addr add %s peer %s dev %s", router, m.host, m.name),
		fmt.Sprintf("link set dev %s up", m.name),
	); err != nil {
		return err
	}
	return ip(ctx, m.name,
		fmt.Sprintf("addr add %s peer %s dev eth0", m.host, router),
		"link set dev eth0 up", "link set dev lo up", "route add default via "+router)
}

// powerOff ends all processes at once. No packet tells the other machines.
func (m *machine) powerOff(ctx context.Context) error {
	m.freeze()
	if err := ip(ctx, "", "link del dev "+m.name); err != nil {
		return err
	}
	if m.volume != nil {
		if err := m.volume.cutPower(); err != nil {
			return err
		}
	}
	if err := await(ctx, func() error { m.signal(syscall.SIGKILL, anyProcess); return m.idle() }); err != nil {
		return err
	}
	if m.volume != nil {
		if err := m.volume.recover(ctx); err != nil {
			return err
		}
	}
	return ip(ctx, "", "netns del "+m.name)
}

// freeze stops all processes.
func (m *machine) freeze() { m.signal(syscall.SIGSTOP, anyProcess) }

// idle fails if the machine has a process.
func (m *machine) idle() error {
	if left := m.processes(); len(left) > 0 {
		return fmt.Errorf("%s still runs %s", m.name, strings.Join(left[0].args, " "))
	}
	return nil
}

// wipe leaves m.copies empty.
func (m *machine) wipe() error {
	if err := errors.Join(os.RemoveAll(m.copies), os.Mkdir(m.copies, 0o777), os.Chmod(m.copies, 0o777)); err != nil {
		return err
	}
	dir, err := os.Open(m.copies)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// A process runs on a machine.
type process struct {
	pid  int
	name string // of its program, at most 15 bytes
	args []string
}

func anyProcess(process) bool { return true }

// processes lists the processes of the machine, without those that have ended.
func (m *machine) processes() []process {
	namespace, err := os.Stat(m.namespace())
	if err != nil {
		return nil // it is off
	}
	var list []process
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		if its, err := os.Stat(dir + "/ns/net"); err != nil || !os.SameFile(its, namespace) {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(dir))
		name, _ := os.ReadFile(dir + "/comm")
		args, _ := os.ReadFile(dir + "/cmdline")
		list = append(list, process{pid, string(bytes.TrimSpace(name)), strings.Split(string(args), "\x00")})
	}
	return list
}

// signal sends a signal to the chosen processes, also to those that they start meanwhile. It returns
// their number.
func (m *machine) signal(sig syscall.Signal, chosen func(process) bool) int {
	var done []int
	for again := true; again; {
		again = false
		for _, p := range m.processes() {
			if chosen(p) && !slices.Contains(done, p.pid) {
				_ = syscall.Kill(p.pid, sig) // it may have ended
				done, again = append(done, p.pid), sig == syscall.SIGSTOP
			}
		}
	}
	return len(done)
}

// memory returns the proportional set size in bytes, in which shared pages count once for all processes.
func (p process) memory() int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", p.pid))
	_, rest, _ := strings.Cut(string(text), "\nPss:")
	number, _, _ := strings.Cut(rest, "kB")
	kib, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	return kib << 10
}

// cut drops all packets between a machine and some others, until mend is called. Clients reach them all.
func cut(ctx context.Context, m *machine, others ...*machine) (mend func() error, err error) {
	rules := func(verb string) error {
		var lines []string
		for _, other := range others {
			if other != m {
				lines = append(lines,
					fmt.Sprintf("rule %s from %s to %s blackhole", verb, m.host, other.host),
					fmt.Sprintf("rule %s from %s to %s blackhole", verb, other.host, m.host))
			}
		}
		return ip(context.WithoutCancel(ctx), "", lines...)
	}
	return func() error { return rules("del") }, rules("add")
}

// ip runs commands of the program ip in the namespace of a machine, or in this one.
func ip(ctx context.Context, namespace string, lines ...string) error {
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-netns", namespace}, args...)
	}
	cmd := exec.CommandContext(ctx, "ip", args...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", lines, err, bytes.TrimSpace(out))
	}
	return nil
}
