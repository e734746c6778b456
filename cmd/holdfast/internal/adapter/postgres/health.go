package postgres

import (
	"context"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

const (
	eventFor     = 10 * time.Minute // so that an operator sees what was undone at once
	conditionFor = 5 * time.Second  // steps find a condition again for as long as it lasts
	warningsMax  = 3
	sizeEvery    = 15 * time.Second
)

// warnings has what an operator must know about a copy. It is safe for concurrent use.
type warnings struct {
	log *slog.Logger

	mu           sync.Mutex
	recent       []warning // the newest first
	unreplicated string    // what only this primary has
}

type warning struct {
	text  string
	until time.Time
}

// event warns of something that has happened.
func (w *warnings) event(text string) { w.add(text, eventFor) }

// condition warns of something that is still wrong.
func (w *warnings) condition(text string) { w.add(text, conditionFor) }

// add logs a warning unless it is known, and keeps it for a while.
func (w *warnings) add(text string, keep time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text = oneLine(text)
	until := time.Now().Add(keep)
	if i := slices.IndexFunc(w.recent, func(old warning) bool { return old.text == text }); i >= 0 {
		w.recent[i].until = until
		return
	}
	w.log.Warn(text)
	w.recent = slices.Insert(w.recent, 0, warning{text, until})
	w.recent = w.recent[:min(len(w.recent), warningsMax)]
}

// setUnreplicated warns of what only this primary has, until it is called with "".
func (w *warnings) setUnreplicated(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	what = oneLine(what)
	if what != "" && what != w.unreplicated {
		w.log.Warn("the next primary will lack what is not replicated", "what", what)
	}
	w.unreplicated = what
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recent = slices.DeleteFunc(w.recent, func(old warning) bool { return time.Now().After(old.until) })
	var texts []string
	if w.unreplicated != "" { // the leader looks for it at the beginning
		texts = append(texts, unreplicated.Prefix+w.unreplicated)
	}
	for _, one := range w.recent {
		texts = append(texts, one.text)
	}
	return strings.Join(texts, "; ")
}

// progress counts the times at which a copy was seen to advance.
type progress struct {
	count atomic.Uint64
	mark  uint64 // only steps use it
}

// replayed notes how far the replay is, in any unit. 0 is unknown.
func (p *progress) replayed(mark uint64) {
	if mark != 0 && mark != p.mark {
		p.mark = mark
		p.count.Add(1)
	}
}

// sizeCache measures a directory in the background, since it may have many files. Its methods are serial.
type sizeCache struct {
	bytes  atomic.Pointer[uint64]
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{} // nil before the first measurement
}

// get returns the last size, or nil, and starts a measurement if one is due.
func (c *sizeCache) get(dir string) *uint64 {
	isDue := c.bytes.Load() == nil || time.Since(c.began) >= sizeEvery
	if isDue && (c.done == nil || chans.Closed(c.done)) {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		c.began = time.Now()
		c.cancel = cancel
		c.done = done
		go func() {
			defer close(done)
			defer cancel()
			c.bytes.Store(measure(ctx, dir))
		}()
	}
	return c.bytes.Load()
}

func (c *sizeCache) stop() {
	if c.done != nil {
		c.cancel()
		<-c.done
	}
}

// measure returns the size of the files in a directory, or nil if that is missing or ctx ends.
func measure(ctx context.Context, dir string) *uint64 {
	var total uint64
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if entry == nil {
			return err
		}
		if info, err := entry.Info(); err == nil { // files come and go
			total += uint64(info.Size())
		}
		return ctx.Err()
	})
	if err != nil {
		return nil
	}
	return &total
}
