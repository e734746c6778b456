//go:build e2e && linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// numberStore is a chain that holds a set of numbers. A write adds only its own number, so it never
// hides the loss of an earlier one.
type numberStore interface {
	add(ctx context.Context, number string) error
	numbers(ctx context.Context) ([]string, error)
}

// numberFile is a stored file with a number on each line.
type numberFile struct {
	c  *client.Client
	id string
}

func (f numberFile) numbers(ctx context.Context) ([]string, error) {
	content, err := f.c.Content(ctx, f.id)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	text, err := io.ReadAll(content)
	return strings.Fields(string(text)), err
}

func (f numberFile) add(ctx context.Context, number string) error {
	all, err := f.numbers(ctx)
	if err != nil {
		return err
	}
	text := strings.NewReader(strings.Join(append(all, number), "\n"))
	// Without Seek, the client does not retry. A retry after a recovery would bring lost numbers back.
	_, err = f.c.PutContent(ctx, f.id, io.NopCloser(text), text.Size())
	return err
}

// numberTable is a PostgreSQL database with a number in each row.
type numberTable struct {
	c   *client.Client
	id  string
	bin string // the directory of psql
}

// run runs a client program against the primary. A warning is an error: such a commit is not confirmed.
func (b numberTable) run(ctx context.Context, input, program string, args ...string) (string, error) {
	chain, err := b.c.Chain(ctx, b.id)
	if err != nil {
		return "", err
	}
	if chain.Owner == nil || chain.Owner.Address == "" {
		return "", fmt.Errorf("%s has no primary: %+v", b.id, chain.Vacant)
	}
	var warnings strings.Builder
	cmd := exec.CommandContext(ctx, filepath.Join(b.bin, program), args...)
	cmd.Args = append(cmd.Args, "postgres://app@"+chain.Owner.Address+"/postgres")
	cmd.Env = []string{"PGOPTIONS=-c client_min_messages=warning", "PGGSSENCMODE=disable"}
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	if warnings.Len() > 0 {
		return "", fmt.Errorf("%s: %s", b.id, &warnings)
	}
	return string(out), err
}

// sql creates the table first, so that an empty database shows as lost writes, and not as an error.
func (b numberTable) sql(ctx context.Context, statements string) (string, error) {
	const create = "CREATE TABLE IF NOT EXISTS numbers (n int);\n"
	return b.run(ctx, create+statements, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1")
}

func (b numberTable) numbers(ctx context.Context) ([]string, error) {
	out, err := b.sql(ctx, "SELECT n FROM numbers")
	return strings.Fields(out), err
}

func (b numberTable) add(ctx context.Context, number string) error {
	_, err := b.sql(ctx, "INSERT INTO numbers VALUES ("+number+")")
	return err
}

// ledger writes to one chain, and remembers which writes were confirmed.
type ledger struct {
	store numberStore
	// mayLose has the confirmed numbers that the runbook gives up: those since a backup.
	mayLose []string
	// writing is held during a write. Whoever else holds it keeps the client away.
	writing sync.Mutex

	mu      sync.Mutex
	acked   []string
	failure error // of the last write
}

// write adds numbers until ctx ends. It rests longer after a slow write, so as not to overload the machine.
func (l *ledger) write(ctx context.Context) {
	for n := 1; ctx.Err() == nil; n++ {
		began := time.Now()
		if l.writing.TryLock() {
			l.add(ctx, strconv.Itoa(n))
			l.writing.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(200*time.Millisecond+5*time.Since(began), 2*time.Second)):
		}
	}
}

func (l *ledger) add(ctx context.Context, number string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	err := l.store.add(ctx, number)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
	if err == nil {
		l.acked = append(l.acked, number)
	}
}

func (l *ledger) confirmed() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acked)
}

// reached checks that so many writes were confirmed.
func (l *ledger) reached(count int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.acked) < count {
		return fmt.Errorf("%d of %d writes, last error: %w", len(l.acked), count, l.failure)
	}
	return nil
}

// slotScript is the work of a pool: it keeps appending its fencing token to the file of its slot.
const slotScript = `while echo "$HOLDFAST_OWNER_TOKEN" >>"$0/$HOLDFAST_CHAIN"; do sleep 0.3; done`

// slotWrites counts the writes in the file of a slot. One is lost if it follows a higher token, since
// storage that checks tokens would drop it: two workers overlapped, or tokens went back.
func slotWrites(path string) (writes, lost int) {
	text, _ := os.ReadFile(path) // missing until the first write
	var highest uint64
	for line := range strings.Lines(string(text)) {
		digits, whole := strings.CutSuffix(line, "\n")
		if !whole {
			break
		}
		token, err := strconv.ParseUint(digits, 10, 64)
		if err != nil || token < highest {
			lost++
		}
		highest = max(highest, token)
		writes++
	}
	return writes, lost
}
