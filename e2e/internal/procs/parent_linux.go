package procs

import "syscall"

// dieWithParent has a process killed even if the test crashes.
func dieWithParent(attributes *syscall.SysProcAttr) { attributes.Pdeathsig = syscall.SIGKILL }
