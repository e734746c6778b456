// Owner is the smallest service with one owner per chain. Start it three times, with 1, 2 and 3,
// then create a chain, and ask any of them for it:
//
//	holdfast chain create room-7 --owned
//	curl http://127.0.0.1:8001/room-7
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/route"
)

// gate lets the requests for a chain in while this node owns it.
var gate holder.Gate

// own runs while this node may act alone for a chain.
func own(ctx context.Context, o holder.Ownership) error {
	log.Printf("%s is mine, with token %d", o.Chain, o.Token) // open what belongs to the chain
	defer log.Printf("%s is no longer mine", o.Chain)
	if err := gate.Serve(ctx, o); err != nil {
		return err // stop at once: there may be another owner
	}
	return nil // no request runs any more: save here, while the next owner waits
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: owner 1|2|3")
	}
	i, _ := strconv.Atoi(os.Args[1])
	at := func(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
	node, err := agent.New(agent.Config{
		Node: fmt.Sprint("n", i), DataDir: fmt.Sprint("data/n", i), BootstrapExpect: 3,
		Join: []string{at(7400), at(7402), at(7404)}, Listen: at(7398 + 2*i), HTTP: at(7399 + 2*i),
		ServiceAddr: at(8000 + i), Own: own,
	})
	if err != nil {
		log.Fatal(err)
	}
	stopped, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	go func() {
		if err := node.Run(stopped); err != nil { // it hands its chains over before it returns
			log.Fatal(err)
		}
		os.Exit(0)
	}()
	<-node.Ready()
	cluster, _ := client.New([]string{"http://" + node.HTTPAddr()})
	owners, err := route.Open(context.Background(), cluster, route.Options{Enter: gate.Enter})
	if err != nil {
		log.Fatal(err)
	}
	chain := func(r *http.Request) string { return r.URL.Path[1:] }
	answer := func(w http.ResponseWriter, r *http.Request) { // only the owner gets here
		fmt.Fprintf(w, "n%d acts for %s\n", i, chain(r))
	}
	log.Fatal(http.ListenAndServe(at(8000+i), owners.Forward(chain, http.HandlerFunc(answer))))
}
