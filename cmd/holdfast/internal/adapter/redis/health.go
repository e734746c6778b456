package redis

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

const (
	noteLife    = 10 * time.Minute // for which the steps report something that the adapter has done
	notesMax    = 3
	logBytesMax = 8 << 20 // a sealed server logs every second that it cannot connect
)

// note is a warning about something that has happened.
type note struct {
	text string
	at   time.Time
}

// warn logs a warning, and adds it to the states of the next minutes.
func (s *server) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.Logger.Warn(text, "dir", s.dir)
	s.notes = slices.DeleteFunc(s.notes, func(n note) bool { return n.text == text })
	s.notes = slices.Insert(s.notes, 0, note{text: text, at: time.Now()})
	s.notes = s.notes[:min(len(s.notes), notesMax)]
}

// health returns the health of the copy. i is nil if the server has not answered.
func (s *server) health(i info) holder.Health {
	var warnings []string
	if i["rdb_last_bgsave_status"] == "err" {
		warnings = append(warnings,
			"redis-server cannot save, so stopping the agent now loses the copy's data; see "+s.path(logFile))
	}
	for _, n := range s.notes {
		if time.Since(n.at) < noteLife {
			warnings = append(warnings, n.text)
		}
	}
	if i.loading() {
		s.progress = i.number("loading_loaded_bytes")
	}
	return holder.Health{SizeBytes: s.measure(), Progress: s.progress, Warning: strings.Join(warnings, "; ")}
}

// measure returns the size of the copy's files, or nil. It rotates a long log, which Redis opens anew for
// each line.
func (s *server) measure() *uint64 {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil
	}
	var size uint64
	for _, e := range entries {
		file, err := e.Info()
		if err != nil { // a snapshot was renamed
			continue
		}
		size += uint64(file.Size())
		if e.Name() == logFile && file.Size() > logBytesMax && s.adopted {
			_ = os.Rename(s.path(logFile), s.path(logFile+".1")) // the next step tries again
		}
	}
	return &size
}
