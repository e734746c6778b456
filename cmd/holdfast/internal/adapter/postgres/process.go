package postgres

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// process is a part of proc_pid_status(5).
type process struct {
	id, parent  int
	name        string
	state       string // "R" = it runs or waits for a processor, "T" = it is paused
	ignoresTerm bool
	switches    uint64 // how often it has left a processor
}

func procFile(id int, name string) string { return "/proc/" + strconv.Itoa(id) + "/" + name }

// readProcess returns a process without a name if it has ended.
func readProcess(id int) process {
	p := process{id: id}
	text, _ := os.ReadFile(procFile(id, "status"))
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch name {
		case "Name":
			p.name = value
		case "State":
			p.state, _, _ = strings.Cut(value, " ")
		case "PPid":
			p.parent, _ = strconv.Atoi(value)
		case "voluntary_ctxt_switches", "nonvoluntary_ctxt_switches":
			count, _ := strconv.ParseUint(value, 10, 64)
			p.switches += count
		case "SigIgn":
			mask, _ := strconv.ParseUint(value, 16, 64)
			p.ignoresTerm = mask&(1<<(syscall.SIGTERM-1)) != 0
		}
	}
	return p
}

// hasEnded reports whether a process is gone, or only waits for its parent to notice.
func (p process) hasEnded() bool {
	now := readProcess(p.id)
	return now.name != p.name || now.state == "Z" || now.state == "X"
}

// processes returns all processes of the server, also those of an earlier one. They are known by their working
// directory, because sessions can outlive the postmaster.
func (s *server) processes() ([]process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var found []process
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		dir, _ := os.Readlink(procFile(id, "cwd")) // it may have ended, or belong to another user
		dir = strings.TrimSuffix(dir, " (deleted)")
		if filepath.Dir(dir) != s.home {
			continue
		}
		p := readProcess(id)
		isChild := s.postmaster != nil && p.parent == s.postmaster.Pid // also if the data has been renamed
		if p.name == "postgres" && (dir == s.data || isChild) {
			found = append(found, p)
		}
	}
	return found, nil
}

// isPaused reports whether the postmaster is stopped by a signal. Sessions then go on, but no new one begins.
func (s *server) isPaused() bool {
	return s.isRunning() && readProcess(s.postmaster.Pid).state == "T"
}

// isComputing reports whether a process of the server uses a processor, or waits for one.
func (s *server) isComputing() bool {
	all, _ := s.processes() // without them, nothing shows that it works
	for _, p := range all {
		if p.state == "R" {
			return true
		}
	}
	return false
}

// replayedSegment returns the number of the WAL segment in the title of the startup process, or 0. That is all
// that a server tells before it accepts connections.
func (s *server) replayedSegment() uint64 {
	all, _ := s.processes()
	for _, p := range all {
		title, _ := os.ReadFile(procFile(p.id, "cmdline"))
		_, rest, _ := strings.Cut(string(title), "startup recovering ")
		if len(rest) >= segmentNameLen {
			number, _ := strconv.ParseUint(rest[8:segmentNameLen], 16, 64)
			return number
		}
	}
	return 0
}

// send sends a signal, and reports whether the process exists.
func send(id int, signal syscall.Signal) bool { return syscall.Kill(id, signal) == nil }
