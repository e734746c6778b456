package proctree

import (
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Mark is a number that descendants inherit, and that shows whose an orphan is. It outlasts a new session, a new
// environment and closed files. 0 is no mark.
//
// It is the soft limit RLIMIT_LOCKS, which Linux has not enforced since 2.4.25. A process loses it if it sets
// that limit, as su and sudo may.
type Mark uint64

// NewMark gives this process a random mark. The children that it has started before keep theirs. It fails if the
// hard limit is too low, or the system does not show the limit.
func NewMark() (Mark, error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_LOCKS, &limit); err != nil {
		return 0, err
	}
	limit.Cur = 1<<61 + rand.Uint64N(1<<61)
	if err := unix.Setrlimit(unix.RLIMIT_LOCKS, &limit); err != nil {
		return 0, err
	}
	if MarkOf(os.Getpid()) != Mark(limit.Cur) {
		return 0, errors.New("/proc does not show the limit of file locks")
	}
	return Mark(limit.Cur), nil
}

// MarkOf returns the mark of a process, also of another user's.
func MarkOf(id int) Mark {
	limits, _ := os.ReadFile("/proc/" + strconv.Itoa(id) + "/limits") // it may have ended
	_, line, _ := strings.Cut(string(limits), "Max file locks")
	soft, _, _ := strings.Cut(strings.TrimSpace(line), " ")
	mark, _ := strconv.ParseUint(soft, 10, 64) // it is usually "unlimited"
	return Mark(mark)
}
