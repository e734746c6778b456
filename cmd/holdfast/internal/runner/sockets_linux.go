package runner

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// The columns of /proc/net/tcp, and the states in it.
const (
	addressField = 1
	peerField    = 2
	stateField   = 3
	queuesField  = 4
	userField    = 7
	inodeField   = 9

	stateEstablished = "01"
	stateCloseWait   = "08"
	stateListen      = "0A"
)

// sockets has the ids of the users that have opened some sockets. A key is as /proc/PID/fd shows it.
type sockets map[string]string

// findListener checks that all sockets that listen on a port belong to a tree. held reports whether the tree still
// has them; it is fast.
func findListener(port int, first report) (held func() bool, err error) {
	all, err := listening(port)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errNotListening
	}
	links := map[string]string{} // by socket
	var hidden []string          // users of the processes whose files cannot be read
	for pid := range members(first) {
		if errors.Is(findLinks(pid, all, links), fs.ErrPermission) {
			hidden = append(hidden, userOf(pid))
		}
		if len(links) == len(all) {
			return func() bool { return stillLinked(links) }, nil
		}
	}
	// Without CAP_SYS_PTRACE, even root cannot see the files of a process that has become another user.
	for socket, user := range all {
		if links[socket] == "" && !slices.Contains(hidden, user) {
			return nil, errors.New("another program listens there")
		}
	}
	return func() bool {
		now, _ := listening(port)
		return maps.Equal(now, all)
	}, nil
}

// listening returns the TCP sockets that listen on a port, at any address. See proc_net(5).
func listening(port int) (sockets, error) {
	found := sockets{}
	if err := found.read("/proc/net/tcp", port); err != nil {
		return nil, err
	}
	if err := found.read("/proc/net/tcp6", port); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return found, nil
}

func (s sockets) read(path string, port int) error {
	table, err := os.Open(path)
	if err != nil {
		return err
	}
	defer table.Close()
	suffix := fmt.Sprintf(":%04X", port)
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		switch {
		case len(fields) <= inodeField:
		case fields[stateField] != stateListen:
			if len(s) > 0 {
				return nil // Linux lists the listeners first, and there may be many connections
			}
		case strings.HasSuffix(fields[addressField], suffix):
			s["socket:["+fields[inodeField]+"]"] = fields[userField]
		}
	}
	return lines.Err()
}

// members returns the processes of a tree. It reads the table of all processes only after the first one.
func members(first report) iter.Seq[int] {
	return func(yield func(int) bool) {
		if !yield(first.PID) {
			return
		}
		table, _ := proctree.Read() // the caller tries again
		for queue := roots(table, first); len(queue) > 0; queue = queue[1:] {
			if !yield(queue[0].ID) {
				return
			}
			queue = append(queue, table[queue[0].ID]...)
			delete(table, queue[0].ID)
		}
	}
}

// roots returns those children of the guard that belong to a tree.
func roots(table proctree.Table, first report) []proctree.Process {
	foreign := func(p proctree.Process) bool {
		marked := first.Mark != 0 && uint64(proctree.MarkOf(p.ID)) == first.Mark
		return p.Session != first.PID && !marked
	}
	for _, children := range table {
		if slices.ContainsFunc(children, func(p proctree.Process) bool { return p.ID == first.PID }) {
			return slices.DeleteFunc(slices.Clone(children), foreign)
		}
	}
	return nil
}

// findLinks adds the paths under which a process has some of the sockets.
func findLinks(pid int, wanted sockets, links map[string]string) error {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		target, err := os.Readlink(dir + entry.Name())
		if errors.Is(err, fs.ErrPermission) {
			return err
		}
		if wanted[target] != "" && links[target] == "" {
			links[target] = dir + entry.Name()
		}
	}
	return err
}

func stillLinked(links map[string]string) bool {
	for socket, path := range links {
		if target, _ := os.Readlink(path); target != socket {
			return false
		}
	}
	return true
}

// userOf returns the id of the user as which a process opens files, or "".
func userOf(pid int) string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	_, rest, _ := strings.Cut(string(status), "\nUid:")
	if ids := strings.Fields(rest); len(ids) > 3 {
		return ids[3]
	}
	return ""
}
