//go:build e2e

package e2e

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// Arguments with which the test binary is the program of --service, or one of its workers.
const (
	serviceArg = "e2e-service"
	workerArg  = "e2e-worker"
)

// enterService runs the program or a worker if the arguments say so.
func enterService() {
	switch {
	case len(os.Args) == 3 && os.Args[1] == serviceArg:
		runService(os.Args[2])
	case len(os.Args) == 5 && os.Args[1] == workerArg:
		work(os.Args[2], os.Args[3], os.Args[4])
	case len(os.Args) == 3 && os.Args[1] == recorderArg:
		runRecorder(os.Args[2])
	case len(os.Args) == 5 && os.Args[1] == puppetArg:
		runPuppet(os.Args[2], os.Args[3], os.Args[4])
	}
}

// runService starts a worker for each chain that the node owns, and kills it when the chain
// must be given back or the last answer is no longer valid.
func runService(file string) {
	c, err := client.New([]string{os.Getenv("HOLDFAST_ADDR")})
	if err != nil {
		panic(err)
	}
	node, valid := os.Getenv("HOLDFAST_NODE_ID"), time.Duration(0)
	ask, revision := api.OwnershipRequest{Process: uuid.NewString()}, uint64(0)
	workers := map[api.OwnedChain]*exec.Cmd{}
	for {
		asked := awake()
		ctx, cancel := context.WithTimeout(context.Background(), max(valid-asked, time.Second))
		answer, err := c.Ownership(ctx, node, ask, client.After(revision, 500*time.Millisecond))
		cancel()
		owned := map[api.OwnedChain]bool{}
		if err == nil {
			revision, valid, ask.Released = answer.Revision, asked+time.Duration(answer.ValidMS)*time.Millisecond, nil
			for _, o := range answer.Owned {
				if one := (api.OwnedChain{Chain: o.Chain, Token: o.Token}); o.Yield {
					ask.Released = append(ask.Released, one)
				} else {
					owned[one] = true
				}
			}
		} else if awake() < valid {
			continue
		}
		for one, cmd := range workers {
			if !owned[one] {
				_ = cmd.Process.Kill()
				_ = cmd.Wait()
				delete(workers, one)
			}
		}
		for one := range owned {
			if workers[one] == nil {
				cmd := exec.Command(os.Args[0], workerArg, file, one.Chain, strconv.FormatUint(one.Token, 10))
				cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
				if err := cmd.Start(); err != nil {
					panic(err)
				}
				workers[one] = cmd
			}
		}
	}
}

// work acts for a chain until it is killed: it appends the time, the chain and its token to a
// file. It has its own session and ignores SIGTERM, so only a supervisor finds and ends it.
func work(file, chain, token string) {
	signal.Ignore(syscall.SIGTERM)
	out, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	for ; err == nil; <-time.After(2 * time.Millisecond) {
		_, err = fmt.Fprintln(out, int64(awake()), chain, token, os.Getenv("HOLDFAST_NODE_ID"), os.Getppid())
	}
	os.Exit(1)
}

// awake is a clock that all processes of the machine share.
func awake() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(bootClock, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}

// act is one line of a worker.
type act struct {
	at      time.Duration
	chain   string
	token   uint64
	node    string
	program int
}

// acts returns what all workers have done, by time.
func acts(t *testing.T, file string) (all []act) {
	t.Helper()
	in, err := os.Open(file)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var a act
		if _, err := fmt.Sscan(lines.Text(), &a.at, &a.chain, &a.token, &a.node, &a.program); err == nil { // the last line may be incomplete
			all = append(all, a)
		}
	}
	slices.SortStableFunc(all, func(a, b act) int { return cmp.Compare(a.at, b.at) })
	return all
}
