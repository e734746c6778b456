//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

// A puppet is a worker that obeys commands on its standard input, and prints lines NAME ACT TOKEN.
// testdata/puppets has the same program in Python and JavaScript.
//
// It prints started for a chain, and then yielded or cancelled. It needs 100 ms to stop, so a next owner that
// does not wait is seen. It fails at the key "fail", and is idle at the key "idle". With the name "cold", it
// is not ready at first. The commands are:
//
//	ready, not-ready  change its readiness
//	load              reports the load 42
//	check             prints checked, with the token of the check for each request, or 0
//	block             prints blocks, waits for a file, and checks; an event loop gets no turn meanwhile
//	busy              in Python, starts eight threads or tasks whose calls keep the interpreter's lock for 250 ms

// puppetArg makes the test binary the puppet in Go. The pool, the name and the file follow.
const puppetArg = "e2e-puppet"

func runPuppet(pool, name, file string) {
	say := func(act string, token placement.Token) { fmt.Println(name, act, token) }
	config := worker.Config{
		Servers: strings.Split(os.Getenv("HOLDFAST_ADDR"), ","), Token: os.Getenv("HOLDFAST_TOKEN"), Pool: pool,
		Name: name, Address: "127.0.0.1:1", Zone: "east", Labels: map[string]string{"disk": "ssd"},
		Weight: 2, ChainsMax: 7, CAFile: os.Getenv("HOLDFAST_CACERT"),
	}
	if name == "cold" {
		config.NotReady = "cold"
	}
	config.Own = func(ctx context.Context, o worker.Ownership) error {
		say("started", o.Token)
		switch o.Key {
		case "fail":
			return errors.New("the disk is on fire")
		case "idle":
			return worker.ErrIdle
		}
		select {
		case <-o.Yield:
		case <-ctx.Done():
		}
		<-time.After(100 * time.Millisecond)
		if ctx.Err() != nil {
			say("cancelled", o.Token)
		} else {
			say("yielded", o.Token)
		}
		return nil
	}
	w, err := worker.New(config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		chain := placement.ChainID(pool + "-0")
		for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
			switch commands.Text() {
			case "ready":
				w.SetReady()
			case "not-ready":
				w.SetNotReady("busy")
			case "load":
				_ = w.ReportLoad(chain, 42)
			case "block":
				say("blocks", 0)
				for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
					<-time.After(10 * time.Millisecond)
				}
				fallthrough
			case "check":
				token, _ := w.Owned(chain)
				say("checked", token)
			}
		}
	}()
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err = w.Run(stopped)
	stop()
	if err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}
