package postgres

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	signature      = "# token " // begins a comment in a history
	historySuffix  = ".history"
	segmentNameLen = 24 // hexadecimal digits: 8 of the timeline, and 16 of the segment
)

// history is the text of a timeline history file. It is empty on the first timeline.
//
// It has a line for each promotion, with the LSN at which the new timeline began. Two copies that were promoted
// in turn can write the very same line, so each primary adds its token as a comment. PostgreSQL hands the file
// to replicas, and keeps the comments in later timelines.
type history string

// switches returns the LSN of each promotion.
func (h history) switches() (lsns []uint64) {
	for _, t := range h.timelines("")[1:] {
		lsns = append(lsns, t.begin)
	}
	return lsns
}

// isSigned reports whether the newest timeline has a token.
func (h history) isSigned() bool {
	text := strings.TrimSpace(string(h))
	return strings.HasPrefix(text[strings.LastIndexByte(text, '\n')+1:], signature)
}

// has reports whether a primary with this token has begun one of the timelines.
func (h history) has(token placement.Token) bool {
	return strings.Contains(string(h), fmt.Sprintf("%s%d\n", signature, token))
}

// isUnreached reports whether a copy that ends at lsn knows of a timeline of which it has nothing.
func (h history) isUnreached(lsn uint64) bool {
	return slices.ContainsFunc(h.switches(), func(at uint64) bool { return lsn <= at })
}

// sharedWith returns the LSN up to which the other history has the newest timeline of h, if it has it at all.
func (h history) sharedWith(other history) (lsn uint64, ok bool) {
	rest, ok := strings.CutPrefix(string(other), string(h))
	if !ok || !h.isSigned() {
		return 0, false
	}
	if later := history(rest).switches(); len(later) > 0 {
		return later[0], true
	}
	return math.MaxUint64, true
}

// readHistory returns the newest history in a data directory, and its file, which is "" on the first timeline.
func readHistory(data string) (h history, file string, err error) {
	wal := filepath.Join(data, "pg_wal")
	entries, err := os.ReadDir(wal)
	if err != nil {
		return "", "", err
	}
	for _, e := range slices.Backward(entries) {
		if strings.HasSuffix(e.Name(), historySuffix) && !strings.HasPrefix(e.Name(), ".") {
			file = filepath.Join(wal, e.Name())
			text, err := os.ReadFile(file)
			return history(text), file, err
		}
	}
	return "", "", nil
}

// signHistory adds the token to the timeline that has just begun. No replica may have connected yet.
func signHistory(data string, token placement.Token) (historyFile, error) {
	h, file, err := readHistory(data)
	if err != nil {
		return historyFile{}, err
	}
	if file == "" {
		return historyFile{}, errors.New("the promotion has left no timeline history")
	}
	text := fmt.Sprintf("%s%s%d\n", h, signature, token)
	// The name of the temporary file must not end like a history, which other copies would take for one.
	return historyFile{file, history(text)}, replaceFile(file, text, true)
}

// forgetTimeline removes the timeline of a history file. Its first segment only repeats the end of the one before.
func forgetTimeline(file string) error {
	wal := filepath.Dir(file)
	timeline := strings.TrimSuffix(filepath.Base(file), historySuffix)
	entries, err := os.ReadDir(wal)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if len(e.Name()) != segmentNameLen || !strings.HasPrefix(e.Name(), timeline) {
			continue
		}
		if err := os.Remove(filepath.Join(wal, e.Name())); err != nil {
			return err
		}
	}
	if err := datadir.SyncDir(wal); err != nil {
		return err
	}
	return removeDurably(file)
}
