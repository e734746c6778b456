package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A standby is closed while it accepts no connection. Every standby starts so. It stays so, however whole its data
// is, if a transaction with more than 64 subtransactions was open at the checkpoint from which it starts, until the
// WAL shows the end of that transaction. This file has what the adapter does then without a session.

// idleMin is how long the replay of a closed standby must sleep to count as complete.
const idleMin = 100 * time.Millisecond

var errStarting = errors.New(primaries.NoPositionYet + "postgres is still starting or replaying its WAL")

// Titles of processes. The setting cluster_name puts a name into them.
var (
	startupTitle   = regexp.MustCompile(`^postgres: (.*: )?startup\b`)
	streamingTitle = regexp.MustCompile(`^postgres: (.*: )?walreceiver +streaming\b`)
)

// closedState is what the adapter has seen of a closed standby since it has started.
type closedState struct {
	startup  int       // the id of the process that replays WAL; 0 = unknown
	switches uint64    // of that process, at the last look
	asleep   time.Time // since when it has had no WAL open, and has not run; zero = it works
	end      walEnd    // up to which the WAL has been read
}

// titled returns the id of a process of the server, or 0.
func (s *server) titled(title *regexp.Regexp) int {
	all, _ := s.processes() // without them, the caller goes on waiting
	for _, p := range all {
		if text, _ := os.ReadFile(procFile(p.id, "cmdline")); title.Match(text) {
			return p.id
		}
	}
	return 0
}

// startupProcess returns the process that replays WAL, or the postmaster while there is none.
func (s *server) startupProcess() process {
	if s.closed.startup == 0 {
		s.closed.startup = s.titled(startupTitle)
	}
	if s.closed.startup == 0 {
		return readProcess(s.postmaster.Pid)
	}
	return readProcess(s.closed.startup)
}

// hasReplayedAll reports whether the replay of a closed standby without a source waits for more WAL. It closes the
// last segment before it does. No position depends on this, only the time at which one is reported.
func (s *server) hasReplayedAll() bool {
	if !hasCode(s.refusal, codeCannotConnectNow) {
		return false
	}
	c := &s.closed
	p := s.startupProcess()
	switch {
	case p.id != c.startup || p.state != "S" || p.readsWAL():
		c.asleep = time.Time{}
	case c.asleep.IsZero() || p.switches != c.switches:
		c.asleep = time.Now()
	default:
		return time.Since(c.asleep) >= idleMin
	}
	c.switches = p.switches
	return false
}

// readsWAL reports whether a process has a segment open, or may have.
func (p process) readsWAL() bool {
	files, err := os.ReadDir(procFile(p.id, "fd"))
	for _, f := range files {
		path, _ := os.Readlink(procFile(p.id, "fd/"+f.Name())) // it may have been closed
		if len(filepath.Base(path)) == segmentNameLen {
			return true
		}
	}
	return err != nil
}

// stored is what the files of a standby say.
type stored struct {
	position *placement.Position // at which the replay will end; nil if the data is not consistent there
	// unreached is the history file of a timeline of which the copy has and needs nothing, or "".
	unreached string
}

// readStored reads the control file, the WAL and the timeline history. The token is that of the last timeline of
// which the copy has a record, since the record that begins a timeline is its primary's very first write.
func (s *server) readStored(ctx context.Context) (stored, error) {
	// The server removes the label only after it has noted the backup in the control file.
	if exists(filepath.Join(s.data, "backup_label")) {
		return stored{}, nil
	}
	control, err := s.control(ctx)
	backup, backupErr := parseLSN(control["Backup start location"])
	if err != nil || backup != 0 {
		return stored{}, err
	}
	redo, redoErr := parseLSN(control["Latest checkpoint's REDO location"])
	checkpoint, checkpointErr := parseLSN(control["Latest checkpoint location"])
	needed, neededErr := parseLSN(control["Minimum recovery ending location"])
	if err := errors.Join(backupErr, redoErr, checkpointErr, neededErr); err != nil {
		return stored{}, fmt.Errorf("the control file in %s: %w", s.data, err)
	}
	h, file, err := readHistory(s.data)
	if err != nil {
		return stored{}, err
	}
	timelines := h.timelines(file)
	reader, err := s.newWALReader(ctx, timelines)
	if err != nil {
		return stored{}, err
	}
	if s.closed.end.lsn < redo { // older segments may be gone
		s.closed.end = walEnd{lsn: redo}
	}
	s.closed.end, err = reader.end(ctx, s.closed.end)
	if err != nil {
		return stored{}, fmt.Errorf("cannot read the WAL: %w", err)
	}
	end := s.closed.end
	var found stored
	newest := timelines[len(timelines)-1]
	if !newest.isReached(end) && max(needed, checkpoint+1) <= newest.begin {
		found.unreached = file
	}
	if end.lsn > checkpoint && end.lsn >= needed {
		found.position = positionAt(timelines, end)
	}
	return found, nil
}

func parseLSN(text string) (uint64, error) {
	var high, low uint64
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("%q is no LSN: %w", text, err)
	}
	return high<<32 | low, nil
}

// timeline is a part of a history.
type timeline struct {
	id    uint64
	begin uint64          // LSN
	token placement.Token // 0 = it is not signed
}

// timelines returns the timelines of a history that was read from a file, the oldest first.
func (h history) timelines(file string) []timeline {
	all := []timeline{{id: 1}}
	for line := range strings.Lines(string(h)) {
		last := &all[len(all)-1]
		var id, high, low uint64
		if token, ok := strings.CutPrefix(line, signature); ok {
			last.token, _ = strconv.ParseUint(strings.TrimSpace(token), 10, 64)
		} else if _, err := fmt.Sscanf(line, "%d %X/%X", &id, &high, &low); err == nil {
			last.id = id // a line names the timeline that ends
			all = append(all, timeline{begin: high<<32 | low})
		}
	}
	if file != "" {
		all[len(all)-1].id, _ = strconv.ParseUint(strings.TrimSuffix(filepath.Base(file), historySuffix), 16, 64)
	}
	return all
}

// isReached reports whether WAL with this end has a record of the timeline.
func (t timeline) isReached(end walEnd) bool { return end.lsn > t.begin && end.timeline >= t.id }

// positionAt returns the position of data whose WAL has this end. An empty database is at zero.
func positionAt(timelines []timeline, end walEnd) *placement.Position {
	var at placement.Position
	for _, t := range timelines {
		if t.token != 0 && t.isReached(end) {
			at = placement.Position{Token: t.token, Offset: end.lsn}
		}
	}
	return &at
}

// locate returns where the data of a standby ends, with or without a session. That is nil if it is missing, damaged
// or not consistent.
func (s *server) locate(ctx context.Context) (*placement.Position, error) {
	ok, err := s.answers(ctx)
	switch {
	case ok:
		return s.position(ctx)
	case err != nil || !s.isRunning() || isDamage(s.refusal):
		return nil, err
	}
	found, err := s.readStored(ctx)
	return found.position, err
}

// stream gives a source to a standby that is sealed, or has that source. A closed one cannot confirm the change,
// and need not: nobody is to be disconnected.
func (s *server) stream(ctx context.Context, l links) error {
	if s.conn != nil || !s.hasLinks(links{}) {
		return s.link(ctx, l)
	}
	if err := s.configure(l); err != nil {
		return err
	}
	if err := s.postmaster.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	s.linked = true
	return nil
}

// endRecovery promotes a standby as pg_ctl does, and waits until it has a new timeline. That must have all WAL up to
// an offset, which the adapter may have read without the server.
func (s *server) endRecovery(ctx context.Context, offset uint64) error {
	if err := os.WriteFile(filepath.Join(s.data, "promote"), nil, 0o600); err != nil {
		return err
	}
	if err := s.postmaster.Signal(syscall.SIGUSR1); err != nil {
		return err
	}
	if err := s.untilItAnswers(ctx); err != nil {
		return err
	}
	if err := s.untilTrue(ctx, "the promotion", "SELECT NOT pg_is_in_recovery()"); err != nil {
		return err
	}
	h, file, err := readHistory(s.data)
	if err != nil {
		return err
	}
	timelines := h.timelines(file)
	if begin := timelines[len(timelines)-1].begin; begin < offset {
		return fmt.Errorf("postgres has replayed only up to offset %d of %d; see %s", begin, offset, s.file("log"))
	}
	return nil
}
