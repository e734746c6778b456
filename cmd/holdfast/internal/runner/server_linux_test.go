package runner

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// serverArg makes the test's executable a server for one chain. The next argument is its host.
const serverArg = "test-server"

// serveIfAsked serves until SIGTERM, and then waits for all connections, as a graceful server does. It writes
// files to show what it does, and waits for others.
func serveIfAsked() {
	if len(os.Args) != 3 || os.Args[1] != serverArg {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	listen := net.Listen
	if os.Getenv("SERIAL") != "" {
		listen = listenShort
	}
	listener, err := listen("tcp", net.JoinHostPort(os.Args[2], os.Getenv("PORT")))
	if err != nil {
		panic(err)
	}
	server := &http.Server{Handler: testRoutes(ctx, listener), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	if os.Getenv("SERIAL") != "" {
		go serveSerially(server, listener)
	} else {
		go server.Serve(listener)
	}
	<-ctx.Done()
	note("terminated")
	if _, err := os.Stat("linger"); err == nil {
		awaitFile("exit")
	}
	server.Shutdown(context.Background())
	syscall.Exit(0) // os.Exit would wait a second under the race detector
}

func testRoutes(terminated context.Context, listener net.Listener) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s%s", os.Getenv("HOLDFAST_CHAIN"), body)
	})
	mux.HandleFunc("/slow", func(w http.ResponseWriter, _ *http.Request) {
		note("slow")
		awaitFile("finish")
		fmt.Fprint(w, "terminated: ", terminated.Err() != nil)
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("/socket", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.Copy(conn, conn)
	})
	mux.HandleFunc("/close", func(w http.ResponseWriter, _ *http.Request) {
		listener.Close()
		w.Header().Set("Connection", "close")
	})
	mux.HandleFunc("/421", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusMisdirectedRequest)
	})
	mux.HandleFunc("/die", func(http.ResponseWriter, *http.Request) { syscall.Exit(3) })
	return mux
}

func note(name string) { os.WriteFile(name, []byte("1\n"), 0o600) }

func awaitFile(name string) {
	for _, err := os.Stat(name); err != nil; _, err = os.Stat(name) {
		<-time.After(2 * time.Millisecond)
	}
}
