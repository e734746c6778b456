// Command worker is the smallest worker in Go; docs/build/workers.md explains it. Run it as
//
//	HOLDFAST_ADDR=URL,URL,... worker POOL
//
// With TLS, also set HOLDFAST_CACERT=ca.pem.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/worker"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: worker POOL")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	servers := strings.Split(cmp.Or(os.Getenv("HOLDFAST_ADDR"), "http://127.0.0.1:7401"), ",")
	err := worker.Run(ctx, worker.Config{
		Servers: servers, Token: os.Getenv("HOLDFAST_TOKEN"), CAFile: os.Getenv("HOLDFAST_CACERT"),
		Pool: os.Args[1], Own: own,
	})
	if stop(); err != nil {
		log.Fatal(err)
	}
}

// own runs while this process may act alone for a chain.
func own(ctx context.Context, o worker.Ownership) error {
	fmt.Println("started", o.Chain, "with token", o.Token)
	select {
	case <-o.Yield: // finish, save and return: the next owner waits for it
	case <-ctx.Done(): // stop at once: there may be another owner
	}
	fmt.Println("stopped", o.Chain)
	return nil
}
