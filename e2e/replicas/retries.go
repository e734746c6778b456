package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file runs the manual's code for writing and retrying through partitions, with stock clients.

const (
	retriesJob = "retries"
	// retriesPort is that of the tenant, on its machines and at HAProxy on the router.
	retriesPort = "5501"
	// spareRounds is how many more partitions may follow, if the naive client has been lucky in all others.
	spareRounds = 5
	// writerRange separates the values of the writers from each other, and from those of a [load].
	writerRange = 1_000_000_000
)

// A writer is a program that stores one value after the other, and prints each one that it takes for confirmed.
type writer struct {
	name    string
	command []string // it gets the first value as one more argument
	naive   bool     // it ignores the manual, and must lose a write, or the partitions prove nothing
}

// A bench has the clients of one tenant, and the programs between them and its servers.
type bench struct {
	*run
	dir     string
	writers []writer
	fail    context.CancelCauseFunc // ends the job
}

// retryRecipes returns, for each store, the function that starts what its writers need, and returns them.
func retryRecipes() map[string]func(*bench, context.Context) ([]writer, error) {
	return map[string]func(*bench, context.Context) ([]writer, error){
		"postgres": (*bench).postgresWriters,
		"redis":    (*bench).redisWriters,
	}
}

// tryRetries fails if a writer that follows the manual loses a write in a partition, or if a naive one loses none.
func tryRetries(ctx context.Context, o options, store, dir string) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	o.tenantCount = 1
	r, err := newRun(ctx, o, systems(store)[0], dir)
	if err != nil {
		return err
	}
	r.strict = true
	b := &bench{run: r, dir: dir, fail: fail}
	err = b.begin(ctx)
	if err == nil {
		err = b.startClients(ctx)
	}
	if err == nil {
		err = b.endurePartitions(ctx)
	}
	return errors.Join(context.Cause(ctx), err) // a program that has ended is the cause, and err only follows from it
}

// startClients starts HAProxy with the example's configuration, and the writers behind it.
func (b *bench) startClients(ctx context.Context) error {
	text, err := os.ReadFile(filepath.Join(b.root, "examples", "haproxy", "haproxy.cfg"))
	if err != nil {
		return err
	}
	config, _, _ := strings.Cut(string(text), "\nlisten ")
	config += fmt.Sprintf("\nlisten %s\n    bind 127.0.0.1:%s\n", b.tenants[0].name, retriesPort)
	for _, m := range b.data {
		config += fmt.Sprintf("    server %s %s\n", m.name, m.host)
	}
	if err := os.WriteFile(b.file("haproxy.cfg"), []byte(config), 0o644); err != nil {
		return err
	}
	if err := b.keepRunning(ctx, "haproxy", "haproxy", "-f", b.file("haproxy.cfg")); err != nil {
		return err
	}
	b.writers, err = retryRecipes()[b.store.name()](b, ctx)
	if err != nil {
		return err
	}
	for i, w := range b.writers {
		first := strconv.Itoa((i + 1) * writerRange)
		if err := b.keepRunning(ctx, w.name, append(slices.Clone(w.command), first)...); err != nil {
			return err
		}
	}
	return b.awaitWriters(ctx)
}

func (b *bench) file(name string) string { return filepath.Join(b.dir, name) }

// recipe returns the code block of the store's manual that has a comment with this title as its first line.
func (b *bench) recipe(title string) (string, error) {
	page := filepath.Join(b.root, "docs", "operate", b.store.name()+".md")
	text, err := os.ReadFile(page)
	if err != nil {
		return "", err
	}
	found := regexp.MustCompile("(?s)```\\w*\n(?:#|//) " + title + "\n(.*?)```").FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("%s has no code with the title %q", page, title)
	}
	return string(found[1]), nil
}

// keepRunning starts a program whose output goes to NAME.out, and its errors to NAME.log. If it ends, the job fails.
func (b *bench) keepRunning(ctx context.Context, name string, args ...string) error {
	const redirect = `exec "$@" >"$0.out" 2>"$0.log"`
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", redirect, b.file(name)}, args...)...)
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		err := cmd.Wait()
		text, _ := os.ReadFile(b.file(name + ".log"))
		b.fail(errors.Join(fmt.Errorf("%s has ended: %s", name, text[max(0, len(text)-2000):]), err))
	}()
	return nil
}

// confirmed returns the values that a writer has printed.
func (b *bench) confirmed(w writer) (values []int64) {
	text, _ := os.ReadFile(b.file(w.name + ".out")) // it may not have started yet
	for line := range strings.Lines(string(text)) {
		value, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64)
		if err == nil && strings.HasSuffix(line, "\n") {
			values = append(values, value)
		}
	}
	return values
}

// awaitWriters waits until each writer has had a further write confirmed.
func (b *bench) awaitWriters(ctx context.Context) error {
	ctx, cancel := b.patience(ctx)
	defer cancel()
	for _, w := range b.writers {
		before := len(b.confirmed(w))
		if err := await(ctx, func() error {
			if len(b.confirmed(w)) == before {
				return fmt.Errorf("%s has no write confirmed", w.name)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// endurePartitions cuts the primary off until another one has taken over, again and again. Clients still reach it.
func (b *bench) endurePartitions(ctx context.Context) error {
	for round := 1; round <= b.retries+spareRounds; round++ {
		f := fault{name: "partition", cause: (*scene).isolate}
		if round%2 == 0 {
			f = fault{name: "no-replicas", cause: (*scene).cutReplicas}
		}
		if err := b.endure(ctx, round, f); err != nil {
			return err
		}
		if err := b.awaitWriters(ctx); err != nil {
			return err
		}
		naiveHaveLost, err := b.countLosses(ctx)
		if err != nil {
			return err
		}
		if round >= b.retries && naiveHaveLost {
			return nil
		}
	}
	return errors.New("a naive client has lost no write, so the partitions prove nothing")
}

// isolate cuts the machine off from all others.
func (s *scene) isolate(ctx context.Context) error {
	s.strike(ctx)
	if _, err := s.cut(ctx, s.victim, s.machines()...); err != nil {
		return err
	}
	return s.failover(ctx)
}

// countLosses logs what each writer has lost so far, and reports whether each naive one has lost a write. It fails
// if one that follows the manual has lost anything.
func (b *bench) countLosses(ctx context.Context) (naiveHaveLost bool, err error) {
	ctx, cancel := b.patience(ctx)
	defer cancel()
	naiveHaveLost = true
	for _, w := range b.writers {
		confirmed := b.confirmed(w)
		var stored []int64
		if err := b.loads[0].atPrimary(ctx, func(ctx context.Context, s session) (err error) {
			stored, err = s.read(ctx)
			return err
		}); err != nil {
			return false, err
		}
		slices.Sort(stored)
		lost := slices.DeleteFunc(slices.Clone(confirmed), func(value int64) bool {
			_, found := slices.BinarySearch(stored, value)
			return found
		})
		log.Printf("  %s has lost %d of %d confirmed writes", w.name, len(lost), len(confirmed))
		if len(lost) > 0 && !w.naive {
			return false, fmt.Errorf("%s follows the manual, and has lost %d", w.name, lost)
		}
		if len(lost) == 0 && w.naive {
			naiveHaveLost = false
		}
	}
	return naiveHaveLost, nil
}
