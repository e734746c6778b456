package testcluster

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	standstillTimeout = 10 * time.Second // of real time; a standstill is noticed within twice that
	stacksMaxBytes    = 64 << 20
	goroutinesShown   = 5
)

const standstillText = `testcluster: %s: simulated time has stood still for %v of real time.
It passes only while all goroutines wait for a channel, a timer or the simulated network. These do not:
%sMutex: hold none across a sleep or a network call, such as shard.Use; lock with a channel of capacity 1.
IO wait: use no real socket, as httptest does; use Host.Listen, Host.Dial and Cluster.Dial.
chan, select: make the channel inside synctest.Test. running, runnable: let a loop that polls sleep.
The test goes on. In a debugger, or on a busy machine, ignore this.
`

// Parts of a goroutine's stack trace.
var (
	stackHeader  = regexp.MustCompile(`^goroutine (\d+) .*?\[([^,\]]+).*, synctest bubble (\d+)`)
	stackFrame   = regexp.MustCompile(`(?m)^(?:created by )?(.+)\n\t(.+:\d+)`)
	stackCreator = regexp.MustCompile(`created by (\S+) in goroutine (\d+)`)
)

// standstillDetector detects that simulated time has stopped in a synctest bubble, and prints the goroutines that
// block it. It never fails the test. It writes to standard error, because Go prints a test's log only when the
// test ends.
type standstillDetector struct {
	test, bubble string
	ticks        atomic.Int64 // grows while simulated time passes
	ended        atomic.Bool
}

// watchStandstill starts a detector for the caller's synctest bubble. Setting the detector's ended field
// stops it.
func watchStandstill(test string) *standstillDetector {
	s := &standstillDetector{test: test}
	header := stackHeader.FindStringSubmatch(string(debug.Stack()))
	if header == nil {
		fmt.Fprintf(os.Stderr, "testcluster: %s runs in real time: call Start inside synctest.Test\n", test)
		return s
	}
	s.bubble = header[3]
	watched.Store(s, int64(-1))
	startChecks()
	return s
}

// watched maps each running detector to its ticks at the last check, or to -1 before the first check.
var watched sync.Map //nolint:gochecknoglobals // all clusters of the process share the checks

// startChecks starts one series of checks for the whole process. A goroutine or a timer that starts here would belong
// to the caller's bubble, and stand still with it. A cleanup runs outside of every bubble, so its timers are real.
var startChecks = sync.OnceFunc(func() { //nolint:gochecknoglobals // a collection for each cluster is slow
	runtime.AddCleanup(new(*int), checkStandstills, &watched)
	runtime.GC()
})

// checkStandstills prints the blocking goroutines of each bubble whose time has not advanced since the last check.
// It repeats itself after standstillTimeout.
func checkStandstills(detectors *sync.Map) {
	for key, last := range detectors.Range {
		s, _ := key.(*standstillDetector)
		switch ticks := s.ticks.Load(); {
		case s.ended.Load():
			detectors.Delete(s)
		case ticks != last:
			detectors.Store(s, ticks)
		default:
			detectors.Delete(s)
			fmt.Fprintf(os.Stderr, standstillText, s.test, standstillTimeout, s.blockingGoroutines())
		}
	}
	time.AfterFunc(standstillTimeout, func() { checkStandstills(detectors) })
}

// blockingGoroutines lists the goroutines that keep the time of the bubble from passing.
func (s *standstillDetector) blockingGoroutines() string {
	buf := make([]byte, stacksMaxBytes)
	all := "\n\n" + string(buf[:runtime.Stack(buf, true)])
	var lines []string
	for stack := range strings.SplitSeq(all, "\n\n") {
		header := stackHeader.FindStringSubmatch(stack)
		if len(header) == 0 || header[3] != s.bubble || strings.Contains(header[2], "(durable)") {
			continue
		}
		where := innermostUserLine(stack)
		if creator := stackCreator.FindStringSubmatch(stack); where == "" && creator != nil {
			_, parent, _ := strings.Cut(all, "\n\ngoroutine "+creator[2]+" ")
			parent, _, _ = strings.Cut(parent, "\n\n")
			where = fmt.Sprintf("started by %s, whose caller is now at %s",
				creator[1], cmp.Or(innermostUserLine(parent), "no line of yours"))
		}
		lines = append(lines, fmt.Sprintf("  %s: %s\n", header[2], where))
	}
	slices.Sort(lines)
	lines = slices.Compact(lines)
	return strings.Join(lines[:min(len(lines), goroutinesShown)], "")
}

// innermostUserLine returns the innermost line of a stack that is in a test or in the tested module, or "".
func innermostUserLine(stack string) string {
	module := "main."
	if info, ok := debug.ReadBuildInfo(); ok {
		module = cmp.Or(info.Main.Path, module)
	}
	for _, frame := range stackFrame.FindAllStringSubmatch(stack, -1) {
		if strings.HasPrefix(frame[1], module) || strings.Contains(frame[2], "_test.go:") {
			return frame[2]
		}
	}
	return ""
}
