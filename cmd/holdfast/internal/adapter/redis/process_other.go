//go:build !linux

package redis

import (
	"os"
	"os/exec"
)

// Agents run adapters only on Linux.

func startShielded(cmd *exec.Cmd) error { return cmd.Start() }

func killChildren(*os.Process) {}
