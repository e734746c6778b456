//go:build !unix

package kit

import (
	"errors"
	"os"
	"syscall"
)

// terminateSignal kills a process, as this system has no graceful way.
const terminateSignal = syscall.SIGKILL

// pauseProcess fails, as this system cannot stop a process without ending it.
func pauseProcess(*os.Process) error { return errors.ErrUnsupported }

// childAttributes returns nothing: this system has no process groups.
func childAttributes() *syscall.SysProcAttr { return nil }
