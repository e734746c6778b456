package shard

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// historyMax is how many tokens a history keeps. It must fit an HTTP header.
const historyMax = 128

// history lists the tokens under which a shard was written, newest first. Each has the offset from which the next
// primary went on, as in Kafka's leader epochs. The newest has no end yet.
//
// A token has one primary, which begins once. So a history stays true whatever happens to the store beside it, and
// needs neither a transaction nor a sync. To lose it only costs a full copy.
type history []placement.Position

// extend returns the history of a primary that has begun to lead at a position.
func (h history) extend(token placement.Token, from placement.Position) history {
	next := history{{Token: token, Offset: math.MaxUint64}, from}
	if i := h.index(from.Token); i >= 0 {
		next = append(next, h[i+1:]...)
	}
	return next[:min(len(next), historyMax)]
}

// shared returns the offset of a copy that has only writes of this history, or 0 if it may have others.
func (h history) shared(at placement.Position) uint64 {
	if i := h.index(at.Token); i >= 0 && at.Offset <= h[i].Offset {
		return at.Offset
	}
	return 0
}

func (h history) index(token placement.Token) int {
	return slices.IndexFunc(h, func(end placement.Position) bool { return end.Token == token })
}

// historyEntry is the format of a token and its last offset. The semicolon shows that the number is complete.
const historyEntry = "%d:%d;"

// String returns the history as it is stored and sent.
func (h history) String() string {
	var text strings.Builder
	for _, end := range h {
		fmt.Fprintf(&text, historyEntry, end.Token, end.Offset)
	}
	return text.String()
}

// parseHistory returns the entries up to the first damaged one.
func parseHistory(text string) (h history) {
	for in := strings.NewReader(text); len(h) < historyMax; {
		var end placement.Position
		if _, err := fmt.Fscanf(in, historyEntry, &end.Token, &end.Offset); err != nil {
			break
		}
		h = append(h, end)
	}
	return h
}

func loadHistory(dir string) history {
	text, _ := os.ReadFile(filepath.Join(dir, historyFile))
	return parseHistory(string(text))
}

func (h history) save(dir string) {
	_ = os.WriteFile(filepath.Join(dir, historyFile), []byte(h.String()), 0o600) // see history
}
