//go:build !linux

package redis

import (
	"os"
	"syscall"
)

// Agents run adapters only on Linux.

func ownGroup() *syscall.SysProcAttr { return nil }

func killChildren(*os.Process) {}
