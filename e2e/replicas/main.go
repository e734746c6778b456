package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options are the parameters of a run.
type options struct {
	root     string // of the repository
	holdfast string // the program
	// lease is the time after which a silent primary counts as dead: Holdfast's lease_ttl, Sentinel's
	// down-after-milliseconds, Patroni's ttl.
	lease time.Duration

	stores, systems, kinds string // lists with commas
	tenantCount, faults    int
	seed                   uint64
	rivals, examples, keep bool

	lossy  bool          // a power-off loses what was not synced
	python string        // a tree with the Python adapters, with which the machines start; "" = none
	outage time.Duration // for which the examples run without their servers

	retries int // partitions through which the manual's code for clients runs
}

// A job runs in a sandbox.
type job struct {
	store  string
	system string // its name, exampleJob or retriesJob
}

const exampleJob = "example"

func (j job) String() string { return j.store + "-" + strings.ToLower(j.system) }

func main() {
	var o options
	flag.StringVar(&o.root, "root", "../..", "the repository")
	flag.StringVar(&o.holdfast, "holdfast", "", "the program (default bin/holdfast in the repository)")
	flag.DurationVar(&o.lease, "lease", 3*time.Second, "time after which a silent primary counts as dead")
	flag.StringVar(&o.stores, "store", "redis,postgres", "stores, which run one after the other")
	flag.StringVar(&o.systems, "only", "", "run only this system, such as Sentinel")
	flag.StringVar(&o.kinds, "kinds", "", "cause only these faults, such as power-off,drain")
	flag.IntVar(&o.tenantCount, "tenants", 20, "number of tenants")
	flag.IntVar(&o.faults, "faults", 100, "number of faults")
	flag.Uint64Var(&o.seed, "seed", 0, "chooses the faults; 0 for a new one")
	flag.BoolVar(&o.rivals, "rivals", false, "run the store's rival after Holdfast, with the faults that apply to both")
	flag.BoolVar(&o.examples, "examples", false, "also try each example's cluster.sh, with HAProxy")
	flag.DurationVar(&o.outage, "outage", 0, "only try the examples, and then kill their servers for this time")
	flag.IntVar(&o.retries, "retries", 0, "also run the manual's code for clients through so many partitions")
	flag.BoolVar(&o.lossy, "lossy", false, "let a power-off lose what was not synced; needs loop devices")
	flag.StringVar(&o.python, "python", "", "start with the Python adapters in this tree, and change them under writes")
	flag.BoolVar(&o.keep, "keep", false, "keep the logs, also if all went well")
	inside := flag.Bool("inside", false, "for the program itself: run the job STORE SYSTEM DIRECTORY")
	flag.Parse()
	o.root, _ = filepath.Abs(o.root)
	o.holdfast, _ = filepath.Abs(cmp.Or(o.holdfast, filepath.Join(o.root, "bin", "holdfast")))
	o.seed = cmp.Or(o.seed, 1+rand.Uint64N(1e9))

	var err error
	if log.SetFlags(0); *inside {
		dir := flag.Arg(2)
		err = work(context.Background(), o, job{flag.Arg(0), flag.Arg(1)}, dir)
		saveCause(dir, err)
	} else {
		err = conduct(o)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// plan returns the jobs for each store.
func (o options) plan() ([][]job, error) {
	if o.tenantCount < 1 || o.faults < 0 || o.lease < time.Second {
		return nil, errors.New("a run needs a tenant, no negative number of faults, and a lease of at least 1s")
	}
	if _, err := o.chosenFaults(nil); err != nil {
		return nil, err
	}
	var lists [][]job
	for store := range strings.SplitSeq(o.stores, ",") {
		if systems(store) == nil {
			return nil, fmt.Errorf("unknown store %q: use redis or postgres", store)
		}
		if list := o.jobsFor(store); len(list) > 0 {
			lists = append(lists, list)
		}
	}
	if len(lists) == 0 {
		return nil, fmt.Errorf("no system for %s is called %q", o.stores, o.systems)
	}
	return lists, nil
}

func (o options) jobsFor(store string) []job {
	var list []job
	onlyRetries := o.retries > 0 && o.faults == 0
	if o.outage == 0 && !onlyRetries {
		for i, s := range systems(store) {
			if strings.EqualFold(o.systems, s.name) || o.systems == "" && (i == 0 || o.rivals) {
				list = append(list, job{store, s.name})
			}
		}
	}
	if o.examples || o.outage > 0 {
		list = append(list, job{store, exampleJob})
	}
	if o.retries > 0 && retryRecipes()[store] != nil {
		list = append(list, job{store, retriesJob})
	}
	return list
}

// conduct runs all jobs, and prints a table for each store.
//
// The jobs run one after the other, because each keeps one or two processors busy. Clusters that starve each other
// lose their leaders and leases without any fault, and may not recover before the load ends.
func conduct(o options) error {
	lists, err := o.plan()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	log.Printf("seed %d, %d tenants, %d faults, detection after %v", o.seed, o.tenantCount, o.faults, o.lease)
	results := make([][]result, len(lists))
	var failures error
	for i, list := range lists {
		for _, j := range list {
			r, err := delegate(ctx, o, j)
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			failures = errors.Join(failures, err)
			if r != nil {
				results[i] = append(results[i], *r)
			}
		}
	}
	for i, list := range lists {
		if len(results[i]) > 0 {
			fmt.Println()
			printTable(os.Stdout, list[0].store, results[i])
		}
	}
	return failures
}

// delegate runs a job in a sandbox, and returns its result, if it has one. Its files stay if it fails.
func delegate(ctx context.Context, o options, j job) (*result, error) {
	dir, err := os.MkdirTemp("", j.String()+"-")
	if err != nil {
		return nil, err
	}
	args := slices.Concat(os.Args[1:], []string{fmt.Sprint("-seed=", o.seed), "-inside", j.store, j.system, dir})
	failure := sandbox(ctx, args)
	failure = errors.Join(cmp.Or(savedCause(dir), failure), checkLogs(dir))
	var r *result
	if text, missing := os.ReadFile(filepath.Join(dir, resultFile)); missing == nil {
		failure = errors.Join(failure, json.Unmarshal(text, &r))
	}
	switch {
	case failure != nil && ctx.Err() == nil:
		return r, fmt.Errorf("%s failed with seed %d (%w); the logs are in %s", j, o.seed, failure, dir)
	case o.keep:
		log.Printf("the logs of %s are in %s", j, dir)
		return r, nil
	}
	return r, os.RemoveAll(dir)
}

const resultFile = "result.json"

// work does a job inside of its sandbox.
func work(ctx context.Context, o options, j job, dir string) error {
	log.SetFlags(log.Ltime | log.Lmicroseconds | log.Lmsgprefix)
	log.SetPrefix(j.String() + ": ")
	if err := furnish(ctx, dir); err != nil {
		return err
	}
	all := systems(j.store)
	if j.system == exampleJob {
		return tryExample(ctx, o, j.store, dir)
	}
	if j.system == retriesJob {
		return tryRetries(ctx, o, j.store, dir)
	}
	o.retries = 0 // they have a job of their own
	i := slices.IndexFunc(all, func(s system) bool { return s.name == j.system })
	r, err := newRun(ctx, o, all[i], dir)
	if err != nil {
		return err
	}
	r.strict = i == 0
	failure := r.perform(ctx)
	text, err := json.Marshal(r.result)
	return errors.Join(failure, err, os.WriteFile(filepath.Join(dir, resultFile), text, 0o600))
}
