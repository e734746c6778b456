// Rooms is a websocket chat. Each room lives in one worker of a pool, from its first visitor until it has
// been empty for a while. Browsers reach it through `holdfast proxy`; see README.md.
package main

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/worker"
)

//go:embed page.html
var page []byte

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "`HOST:PORT` at which the proxy reaches this worker")
	pool := flag.String("pool", "rooms", "a pool with chains on demand")
	idle := flag.Duration("idle", time.Minute, "after which an empty room is deleted")
	admin := flag.String("admin", "", "`HOST:PORT` on which to serve /readyz, /livez and /metrics")
	flag.Parse()
	if err := run(*listen, *admin, *pool, *idle); err != nil {
		log.Fatal(err)
	}
}

func run(listen, admin, pool string, idle time.Duration) error {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	rooms := &rooms{idle: idle}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /rooms/{room}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.HandleFunc("GET /rooms/{room}/socket", rooms.visit)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	go func() {
		if err := server.Serve(listener); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()

	stopped, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	servers := cmp.Or(os.Getenv("HOLDFAST_ADDR"), "127.0.0.1:7401,127.0.0.1:7403,127.0.0.1:7405")
	w, err := worker.New(worker.Config{
		Servers: strings.Split(servers, ","), Token: os.Getenv("HOLDFAST_TOKEN"), CAFile: os.Getenv("HOLDFAST_CACERT"),
		Pool: pool, Address: listener.Addr().String(), Own: rooms.own,
	})
	if err != nil {
		return err
	}
	if admin != "" { // a port of its own, which visitors cannot reach through the proxy
		probes := &http.Server{Addr: admin, Handler: w.Handler(), ReadHeaderTimeout: 10 * time.Second}
		go func() { log.Fatal(probes.ListenAndServe()) }()
	}
	err = w.Run(stopped)

	// All rooms have been handed over. Only now may the port close.
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = server.Shutdown(ctx) // the process ends in any case
	rooms.visits.Wait()
	return err
}
