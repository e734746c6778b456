//go:build !linux

package procs

import "syscall"

// dieWithParent does nothing: only Linux can kill a process when the test crashes.
func dieWithParent(*syscall.SysProcAttr) {}
