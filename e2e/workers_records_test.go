//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/worker"
)

// Workers record when they act, in the files that [readOwnerships] reads, by a clock that all processes
// of the machine share. WORKER_RECORDS is the directory, and WORKER_NAME is the name of the worker.
// testdata/recorded_test.py does the same for the worker in Python.

// recorderArg makes the test binary a part of a worker. The next argument is one of the two roles
// below, or the pool of a worker in Go.
const (
	recorderArg = "e2e-recorder"
	asCommand   = "-command" // of holdfast run; it leaves the work to a daemon
	asDaemon    = "-daemon"  // only a guard can find and end it
)

const (
	recordEvery = 10 * time.Millisecond
	pausedFor   = 250 * time.Millisecond // without a record: the process was paused
)

func runRecorder(role string) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	switch role {
	case asCommand:
		cmd := exec.Command("sh", "-c", `"$0" "$@" &`, os.Args[0], recorderArg, asDaemon)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Run(); err != nil {
			panic(err)
		}
		<-ctx.Done()
	case asDaemon:
		// The limit is for a guard that fails.
		forever, cancel := context.WithTimeout(context.Background(), time.Hour)
		recordActs(forever, nil, os.Getenv("HOLDFAST_CHAIN"), os.Getenv("HOLDFAST_OWNER_TOKEN"))
		cancel()
	default:
		err := worker.Run(ctx, worker.Config{
			Servers: strings.Split(os.Getenv("HOLDFAST_ADDR"), ","), Pool: role,
			Own: func(ctx context.Context, o worker.Ownership) error {
				recordActs(ctx, o.Yield, string(o.Chain), strconv.FormatUint(o.Token, 10))
				return nil
			},
		})
		if err != nil {
			panic(err)
		}
	}
	stop()
	os.Exit(0)
}

// recordActs records until the ownership ends, or the test has removed the directory.
func recordActs(ctx context.Context, yield <-chan struct{}, chain, token string) {
	file, err := os.CreateTemp(os.Getenv("WORKER_RECORDS"), fmt.Sprintf("%s.%s.%s.", chain, token, os.Getenv("WORKER_NAME")))
	if err != nil {
		panic(err)
	}
	defer file.Close()
	p, offset, size := period{awake(), awake()}, 0, 0
	for now := p.last; ctx.Err() == nil; now = awake() { // the context was alive at now
		if now-p.last > pausedFor {
			p.first, offset = now, offset+size
		}
		p.last = now
		if size, err = file.WriteAt(fmt.Appendf(nil, "%20d %20d\n", p.first, p.last), int64(offset)); err != nil {
			panic(err)
		}
		if _, err := os.Stat(file.Name()); err != nil {
			return
		}
		select {
		case <-yield:
			return
		case <-ctx.Done():
		case <-time.After(recordEvery):
		}
	}
}

// withoutLateStarts leaves out the ownerships that began just after a pause, under a token that was used
// only once. Where owners continue on silence, a worker may start with what it heard before the pause.
func withoutLateStarts(all []ownership, resumed []resumption) []ownership {
	uses := map[uint64]int{}
	for _, o := range all {
		uses[o.token]++
	}
	return slices.DeleteFunc(slices.Clone(all), func(o ownership) bool {
		return uses[o.token] == 1 && slices.ContainsFunc(resumed, func(r resumption) bool {
			after := o.periods[0].first - r.at
			return r.node == o.node && after >= 0 && after < pausedFor
		})
	})
}

// TestWithoutLateStarts: only a start just after a pause of the same worker is excused, and never a
// token that was used twice.
func TestWithoutLateStarts(t *testing.T) {
	at := func(token uint64, node string, first time.Duration) ownership {
		return ownership{"a", token, node, []period{{first, time.Hour}}}
	}
	all := []ownership{at(1, "w1", time.Second), at(2, "w2", time.Second), at(3, "w1", 2*time.Second), at(3, "w1", time.Second)}
	if left := withoutLateStarts(all, []resumption{{"w1", time.Second}}); len(left) != 3 || left[0].token != 2 {
		t.Errorf("left: %v", left)
	}
}
