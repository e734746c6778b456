package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// sandbox runs this program with new namespaces. When it ends, or this process does, the kernel ends all
// that it has started, and removes its network.
func sandbox(ctx context.Context, args []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// The shell is process 1, which reaps orphans. PostgreSQL would take a zombie for a running server.
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", `"$@"; exit $?`, "sh", self}, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWIPC,
		Setpgid:    true, // Ctrl-C is for this process
		Pdeathsig:  syscall.SIGKILL,
	}
	runtime.LockOSThread() // Pdeathsig is about the thread
	defer runtime.UnlockOSThread()
	if err = cmd.Run(); errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("namespaces need root: %w", err)
	}
	return err
}

// furnish sets a sandbox up from the inside, as the router of its machines. dir stays visible.
func furnish(ctx context.Context, dir string) error {
	if os.Getppid() != 1 {
		return errors.New("-inside is only for the program itself")
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("making the mounts private: %w", err)
	}
	held, err := os.Open(dir) // it may be below /dev/shm
	if err != nil {
		return err
	}
	defer held.Close()
	if err := errors.Join(
		mount("proc", "/proc", "proc", 0),
		mount("tmpfs", "/run/netns", "tmpfs", 0),
		mount("tmpfs", "/dev/shm", "tmpfs", 0), // a killed PostgreSQL leaves files there
		mount(fmt.Sprint("/proc/self/fd/", held.Fd()), dir, "", syscall.MS_BIND),
		hideLoad(),
		os.Chmod(dir, 0o755),
		os.Setenv("TMPDIR", "/dev/shm"),
		os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0),
	); err != nil {
		return err
	}
	// No packet says that a machine is off.
	return ip(ctx, "", "link set dev lo up", "route add blackhole "+subnet)
}

// hideLoad lets all programs in the sandbox see [procs.IdleLoad], whatever their user and environment.
func hideLoad() error {
	const file = "/dev/shm/loadavg"
	if err := os.WriteFile(file, []byte(procs.IdleLoad), 0o644); err != nil {
		return err
	}
	if err := syscall.Mount(file, "/proc/loadavg", "", syscall.MS_BIND, ""); err != nil {
		return fmt.Errorf("mounting /proc/loadavg: %w", err)
	}
	return nil
}

func mount(source, target, kind string, flags uintptr) error {
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	if err := syscall.Mount(source, target, kind, flags, ""); err != nil {
		return fmt.Errorf("mounting %s: %w", target, err)
	}
	return nil
}
