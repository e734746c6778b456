package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"unsafe"
)

// A volume is a file system that loses what was not synced when its machine loses power.
type volume struct {
	image string
	path  string // where it is mounted
}

const volumeBytes = 16 << 30 // the image is sparse

// This request makes ext4 stop writing at once, without flushing its journal (EXT4_IOC_SHUTDOWN).
const (
	shutdownRequest = 0x8004587d
	noLogFlush      = 2
)

// newVolume creates and mounts a volume. Every user may write to it.
func newVolume(ctx context.Context, path string) (*volume, error) {
	v := &volume{image: path + ".img", path: path}
	if err := errors.Join(os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, volumeBytes)); err != nil {
		return nil, err
	}
	if err := program(ctx, "mkfs.ext4", "-q", "-J", "size=32", v.image); err != nil {
		return nil, err
	}
	if err := errors.Join(os.Mkdir(path, 0o777), v.mount(ctx)); err != nil {
		return nil, err
	}
	return v, os.Chmod(path, 0o777)
}

// mount lets the journal commit only when a program syncs, so that as much as possible is lost.
func (v *volume) mount(ctx context.Context) error {
	return program(ctx, "mount", "-o", "loop,discard,noinit_itable,noauto_da_alloc,commit=600", v.image, v.path)
}

// cutPower fails all further writes. What is only in memory never reaches the image.
func (v *volume) cutPower() error {
	root, err := os.Open(v.path)
	if err != nil {
		return err
	}
	defer root.Close()
	flags := uint32(noLogFlush)
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, root.Fd(), shutdownRequest, uintptr(unsafe.Pointer(&flags)))
	if errno != 0 {
		return fmt.Errorf("shutting %s down: %w", v.path, errno)
	}
	return nil
}

// recover replays the journal, as a boot does. No process may use the volume.
func (v *volume) recover(ctx context.Context) error {
	if err := await(ctx, func() error { return syscall.Unmount(v.path, 0) }); err != nil {
		return fmt.Errorf("unmounting %s: %w", v.path, err)
	}
	return v.mount(ctx)
}

// program runs a command to its end.
func program(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%q: %w: %s", args, err, out)
	}
	return nil
}
