//go:build e2e

package e2e

import (
	"bufio"
	"cmp"
	"context"
	"errors"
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

// TestService: a program that its agents supervise acts for chains through workers that ignore
// SIGTERM. The program is killed, its agent is killed and restarted, and an agent is stopped. At
// no time do two workers act for one chain, and each chain soon has a worker again.
func TestService(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	file := t.TempDir() + "/acts"
	m := boot(t, 3, "--service", fmt.Sprintf("exec %s %s %s", self, serviceArg, file))
	var last act
	next := func(what string, fault func()) {
		t.Helper()
		before, since := last, awake()
		fault()
		var first act
		m.eventually(time.Minute, what, func() error {
			all := acts(t, file)
			i := slices.IndexFunc(all, func(a act) bool { return a.token > before.token })
			if i < 0 {
				return fmt.Errorf("token %d is still the last one", before.token)
			}
			first, last = all[i], all[len(all)-1]
			return nil
		})
		t.Logf("%s: the next owner acts after %v, on %s after %s", what, (first.at - since).Round(time.Millisecond), first.node, cmp.Or(before.node, "none"))
	}
	next("the chain is new", func() {
		m.eventually(time.Minute, "the chain is created", func() error {
			_, err := m.any().PutChain(t.Context(), "room", api.Spec{Desired: new(3), Owned: new(true)})
			return err
		})
	})
	m.eventually(time.Minute, "all copies are live", m.healthy)
	for range 3 {
		next("the program was killed", func() {
			if err := syscall.Kill(last.program, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
		})
	}
	owner := func() (i int) {
		_, _ = fmt.Sscanf(last.node, "n%d", &i)
		return i
	}
	for range 2 {
		i := owner()
		next("the agent was killed and restarted", func() { m.kill(i); m.start(i) })
		m.eventually(time.Minute, "the agent is ready", func() error { return m.client(i).Ready(t.Context(), true) })
	}
	next("the agent was stopped", func() { m.terminate(owner()) })

	latest := act{}
	for _, a := range acts(t, file) {
		if a.token < latest.token {
			t.Fatalf("%v acted after %v", a, latest)
		}
		latest = a
	}
}

// TestOwnerExample: the example in Python acts for a chain of its node, and stops when the chain
// needs no owner any more.
func TestOwnerExample(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3 on this machine")
	}
	m := boot(t, 1, "--service", "python3 ../examples/owner/owner.py")
	put := func(owned bool) {
		t.Helper()
		m.eventually(time.Minute, "the chain is stored", func() error {
			_, err := m.client(1).PutChain(t.Context(), "room", api.Spec{Desired: new(1), Owned: &owned})
			return err
		})
	}
	prints := func(want string) {
		t.Helper()
		m.eventually(time.Minute, "the example prints "+want, func() error {
			log, err := os.ReadFile(m.log(1))
			if err == nil && !strings.Contains(string(log), want) {
				err = errors.New("not in the log")
			}
			return err
		})
	}
	put(true)
	prints("\nstarted room with token ")
	put(false)
	prints("\nstopped room\n")
}
