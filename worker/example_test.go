package worker_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/holdfast-cluster/holdfast/worker"
)

// A worker of the pool that `holdfast pool create rooms --slots 1024` has created. At SIGTERM it hands its
// chains over to the other workers.
func Example() {
	own := func(ctx context.Context, o worker.Ownership) error {
		log.Printf("%s is mine, with token %d", o.Chain, o.Token) // open what belongs to the chain
		select {
		case <-o.Yield: // finish, save and return: the next owner waits for it
		case <-ctx.Done(): // stop at once: there may be another owner
		}
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := worker.Run(ctx, worker.Config{
		Servers: []string{"http://127.0.0.1:7401"}, Pool: "rooms", Address: "127.0.0.1:8080", Own: own,
	})
	if err != nil {
		log.Print(err)
	}
}
