// Package cgroup reads the limits of memory and processors that Linux sets for this process, as in a
// container or a systemd unit. It knows control groups of versions 1 and 2, also mixed. The tightest
// limit of the process's group and of its visible ancestors counts.
//
// A file that is missing or cannot be understood sets no limit, so other systems have none. The package
// only reads, and remembers nothing but where the groups are mounted. It is safe for concurrent use.
package cgroup
