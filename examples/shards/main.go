// Shards is a key-value service whose shards move and fail over without losing a write. Each process embeds a
// Holdfast node. README.md shows how to use it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// founders is how many nodes found the cluster. Further nodes join it.
const founders = 3

var (
	number   = flag.Int("node", 0, "run only the node with this `number` (default: the nodes 1, 2 and 3)")
	data     = flag.String("data", "data", "`directory` with the data of all nodes")
	port     = flag.Int("port", 7400, "first `port` of the Holdfast nodes, which take two each")
	serve    = flag.Int("serve", 8001, "`port` at which node 1 serves keys; the other nodes take the next ones")
	copies   = flag.Int("copies", 3, "`number` of copies of each shard, in a new cluster")
	disk     = flag.String("disk", "slow", "the node's `kind` of disk: slow or fast")
	format   = flag.Int("format", formatStream, "1 works beside nodes of 0.5.0; 2 adds deletes and file copies")
	saveTo   = flag.String("save", "", "save all keys of the running service to this `file`, and exit")
	loadFrom = flag.String("load", "", "write the keys of this saved `file` to the running service, and exit")
)

func main() {
	flag.Parse()
	known := (*disk == "slow" || *disk == "fast") && (*format == formatStream || *format == formatFiles)
	if flag.NArg() > 0 || *number < 0 || *copies < 1 || !known || (*saveTo != "" && *loadFrom != "") {
		flag.Usage()
		os.Exit(2)
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	var secrets []string
	if list := os.Getenv("SHARDS_SECRETS"); list != "" { // every user of the machine could read a flag
		secrets = strings.Split(list, ",")
	}
	running := remote{url: fmt.Sprint("http://127.0.0.1:", *serve), secrets: secrets}
	switch {
	case *saveTo != "":
		return running.save(ctx, *saveTo)
	case *loadFrom != "":
		return running.load(ctx, *loadFrom)
	case *number == 0:
		return runFounders(ctx)
	}
	return runNode(ctx, secrets)
}

// runNode runs one node and its service, until ctx ends or one of them fails.
func runNode(ctx context.Context, secrets []string) error {
	local := func(port int) string { return fmt.Sprint("127.0.0.1:", port) }
	name := fmt.Sprint("n", *number)
	index := *number - 1
	cfg := agent.Config{
		Node:    name,
		DataDir: filepath.Join(*data, name, "holdfast"),
		Listen:  local(*port + 2*index),
		HTTP:    local(*port + 2*index + 1),
		Join:    []string{local(*port), local(*port + 2), local(*port + 4)},
		Labels:  map[string]string{"disk": *disk},
	}
	if index < founders {
		cfg.BootstrapExpect = founders
	}
	listener, err := net.Listen("tcp", local(*serve+index))
	if err != nil {
		return err
	}
	s := &service{
		dir:      filepath.Join(*data, name, "shards"),
		copies:   *copies,
		format:   *format,
		secrets:  secrets,
		listener: listener,
	}
	if err := s.configure(&cfg); err != nil {
		return err
	}
	node, err := agent.New(cfg)
	if err != nil {
		return err
	}
	cluster, err := client.New([]string{cfg.HTTP})
	if err != nil {
		return err
	}
	fmt.Printf("%s (pid %d) serves http://%s/keys/KEY\n", name, os.Getpid(), listener.Addr())

	running, stopped := context.WithCancelCause(context.Background())
	go func() { stopped(node.Run(ctx)) }()
	err = s.serve(running, node, cluster)
	if running.Err() != nil {
		err = context.Cause(running)
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// runFounders runs a process for each of the first nodes, until all have ended.
func runFounders(ctx context.Context) error {
	var all sync.WaitGroup
	errs := make([]error, founders)
	for i := range founders {
		cmd := exec.CommandContext(ctx, os.Args[0], os.Args[1:]...)
		cmd.Args = append(cmd.Args, "-node", strconv.Itoa(i+1))
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		all.Go(func() {
			if err := cmd.Run(); err != nil && ctx.Err() == nil {
				errs[i] = fmt.Errorf("n%d: %w", i+1, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
