package runner

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// machine is what the kernel shows at one look. It reads each table at most once, and only if it is needed.
type machine struct {
	sessions   func() map[int][]proctree.Process
	sockets    func() map[string][][]string // the rows of /proc/net/tcp and tcp6, by their local port
	outputFull bool
}

func newMachine(outputs []*os.File) *machine {
	return &machine{
		sessions: sync.OnceValue(readSessions), sockets: sync.OnceValue(readSockets),
		outputFull: slices.ContainsFunc(outputs, isFull),
	}
}

func readSessions() map[int][]proctree.Process {
	table, _ := proctree.Read() // then nothing is found
	sessions := map[int][]proctree.Process{}
	for _, children := range table {
		for _, p := range children {
			sessions[p.Session] = append(sessions[p.Session], p)
		}
	}
	return sessions
}

func readSockets() map[string][][]string {
	rows := map[string][][]string{}
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(path) // there may be no IPv6
		for line := range strings.Lines(string(table)) {
			if fields := strings.Fields(line); len(fields) > inodeField {
				_, port, _ := strings.Cut(fields[addressField], ":")
				rows[port] = append(rows[port], fields)
			}
		}
	}
	return rows
}

// connections returns those to a port that the process has not closed.
func (m *machine) connections(port int) (all []connection) {
	for _, fields := range m.sockets()[fmt.Sprintf("%04X", port)] {
		state := fields[stateField]
		if state != stateEstablished && state != stateCloseWait {
			continue
		}
		_, unread, _ := strings.Cut(fields[queuesField], ":")
		all = append(all, connection{
			peer: fields[peerField], accepted: fields[inodeField] != "0", open: state == stateEstablished,
			read: unread <= "00000001", // the peer's close counts as a byte
		})
	}
	return all
}

// haltOf returns what keeps a process in the session of a command from running, or "".
func (m *machine) haltOf(first report) string {
	for _, p := range m.sessions()[first.PID] {
		if p.Stopped {
			return "it is stopped by a signal"
		}
		if m.outputFull && waitsToWrite(p.ID) {
			return "it cannot write, because nobody reads the output of holdfast run"
		}
	}
	return ""
}

// isFull reports whether a write to a file would have to wait.
func isFull(file *os.File) (full bool) {
	raw, err := file.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed file
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0) //nolint:gosec // it is small
		full = err == nil && ready == 0
	})
	return full
}

// waitsToWrite reports whether a thread of a process waits for room in a pipe or a Unix socket.
func waitsToWrite(pid int) bool {
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", pid)) // the pattern is valid
	return slices.ContainsFunc(paths, func(path string) bool {
		function, _ := os.ReadFile(path) // the thread may have ended
		return bytes.Contains(function, []byte("pipe_write")) || bytes.HasPrefix(function, []byte("sock_alloc_send"))
	})
}
