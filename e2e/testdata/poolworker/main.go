// Poolworker is a worker as a user would write it. It answers each request with the token of its chain,
// and prints a line for each chain that it gets and each POST that it processes.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

func main() {
	stopped, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	w, err := worker.New(worker.Config{
		Servers: strings.Split(os.Getenv("HOLDFAST_ADDR"), ","), Pool: os.Args[1], Address: listener.Addr().String(),
		Own: func(ctx context.Context, o worker.Ownership) error {
			fmt.Println("own", o.Chain)
			select {
			case <-o.Yield:
			case <-ctx.Done():
			}
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		token, ok := w.Owned(placement.ChainID(r.Header.Get(api.HeaderChain)))
		if !ok {
			rw.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost {
			fmt.Println("post", string(body))
		}
		fmt.Fprint(rw, token)
	})}
	go server.Serve(listener)
	if err := w.Run(stopped); err != nil {
		log.Fatal(err)
	}
	server.Shutdown(context.Background())
}
