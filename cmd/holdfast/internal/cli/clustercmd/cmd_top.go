package clustercmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/top"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// Times and control sequences of `holdfast top`.
const (
	// Reading the state takes at most one part in topShare of the time, within these limits.
	topShare    = 20
	topEveryMin = time.Second
	TopEveryMax = 5 * time.Second
	topRedraw   = 250 * time.Millisecond // also notices a new size of the terminal

	// Another screen, without a cursor and without wrapping long lines; and back.
	screenOn  = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	screenOff = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// TopCommand returns the command `holdfast top`.
func TopCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Watch the cluster live: is it well, what is where, what happened",
		Long: `Shows in the terminal, live, what the page /ui/ shows: the worst thing that is true now, whether you
may stop a node, which node has which copies, and what happened last. It goes on with another
node when one is lost.

  ← →        go back to what happened before, or forward; "end" returns to the present
  ↑ ↓        choose a node or, after tab, a chain; enter opens it
  m          may I stop the chosen node?
  p          show the pools and their workers
  /          find a node or chain by its name
  ?          explain the signs and all keys
  q          quit

Without a terminal, it prints one picture and ends. NO_COLOR=1 switches colours off. If LANG names
no UTF-8, such as LANG=C, the signs are ASCII.`,
		Example: "  holdfast top\n  holdfast top --addr 10.0.0.1:7401",
	}
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		if s.JSON {
			return kit.Usage("top draws a picture; for JSON use: holdfast status -o json")
		}
		ctx := cmd.Context()
		if _, err := s.Overview(ctx, client.At(api.Stale)); err != nil { // with retries
			return err
		}
		feed := top.NewFeed(s.AnsweredFirst(s.Addrs), s.Dial)
		state, err := feed.Load(ctx, top.Ask{})
		if err != nil {
			return err
		}
		in, isFile := s.Program.Stdin.(*os.File)
		if !isFile || !term.IsTerminal(int(in.Fd())) || kit.Columns(s.Program.Stdout) == 0 {
			_, err := io.WriteString(s.Program.Stdout,
				signs(s.Program, top.Draw(state, top.View{Width: kit.WidthPiped, Now: time.Now()}).Text()))
			return err
		}
		old, err := term.MakeRaw(int(in.Fd()))
		if err != nil {
			return fmt.Errorf("prepare the terminal: %w", err)
		}
		defer func() {
			_, _ = io.WriteString(plaintext.Raw(s.Program.Stdout), screenOff)
			_ = term.Restore(int(in.Fd()), old)
		}()
		_, _ = io.WriteString(plaintext.Raw(s.Program.Stdout), screenOn)
		t := &topScreen{p: s.Program, state: state}
		return t.run(ctx, feed, in)
	})
	return cmd
}

// topScreen is the picture in a terminal.
type topScreen struct {
	p     *kit.Program
	state *top.State
	view  top.View
	drawn drawn
}

// drawn is what the picture in the terminal was made of.
type drawn struct {
	state *top.State
	view  top.View // of this second
}

// run draws until the user quits. It keeps asking while the nodes refuse it: the picture names a failed TLS check,
// and shows a rejected access token as nodes that do not answer.
func (t *topScreen) run(ctx context.Context, feed *top.Feed, in io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	states, keys, asks := make(chan TopLoaded), make(chan string), make(chan top.Ask)
	var loading sync.WaitGroup
	loading.Go(func() { LoadTop(ctx, feed, asks, states) })
	defer loading.Wait()
	defer cancel()
	go readKeys(ctx, in, keys) // ends with the process, as nothing can interrupt a read from a terminal
	redraw := time.NewTicker(topRedraw)
	defer redraw.Stop()
	var asked top.Ask
	for {
		if err := t.draw(); err != nil {
			return err
		}
		ask, asking := t.view.Ask(), asks
		if ask == asked {
			asking = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case asking <- ask:
			asked = ask
		case s := <-states:
			t.view.Silent = s.err != nil
			t.view.Distrust = kit.AdviseTLS(s.err)
			if s.err == nil {
				t.state = s.State
			}
		case k, ok := <-keys:
			if !ok || !t.view.Press(k, t.state) {
				return nil
			}
		case <-redraw.C:
			t.view.Replay(t.state)
		}
	}
}

// TopLoaded is the state of the cluster, or why no node gives it.
type TopLoaded struct {
	State *top.State
	err   error
}

// LoadTop sends the state of the cluster again and again, or why no node answers. A new question
// does not wait.
func LoadTop(ctx context.Context, feed *top.Feed, asks <-chan top.Ask, states chan<- TopLoaded) {
	var ask top.Ask
	wait := topEveryMin
	for {
		select {
		case <-ctx.Done():
			return
		case ask = <-asks:
		case <-time.After(wait):
		}
		began := time.Now()
		s, err := feed.Load(ctx, ask)
		wait = topEveryMin
		if err == nil {
			wait = min(max(topShare*(time.Since(began)-s.Paused), topEveryMin), TopEveryMax)
		}
		select {
		case <-ctx.Done():
			return
		case states <- TopLoaded{s, err}:
		}
	}
}

// readKeys sends what the user types. An arrow key is several bytes, which arrive together.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	defer close(keys)
	buf := make([]byte, 64)
	for {
		n, err := in.Read(buf)
		if err != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case keys <- string(buf[:n]):
		}
	}
}

// draw writes the picture, if it may have changed.
func (t *topScreen) draw() error {
	out, _ := plaintext.Raw(t.p.Stdout).(*os.File)
	width, height, err := term.GetSize(int(out.Fd()))
	if err != nil {
		return fmt.Errorf("ask for the size of the terminal: %w", err)
	}
	t.view.Width, t.view.Height, t.view.Now = width, height, time.Now()
	next := drawn{t.state, t.view}
	if next.view.Now = t.view.Now.Truncate(time.Second); next == t.drawn {
		return nil
	}
	t.drawn = next
	_, plain := t.p.Env("NO_COLOR")
	_, err = io.WriteString(out, signs(t.p, top.Draw(t.state, t.view).Escaped(!plain)))
	return err
}

// signs returns a picture with signs that the terminal can show.
func signs(p *kit.Program, picture string) string {
	if hasUTF8(p) {
		return picture
	}
	return top.ASCII(picture)
}

// hasUTF8 reports whether the terminal shows UTF-8, as far as the environment tells.
func hasUTF8(p *kit.Program) bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if value, _ := p.Env(name); value != "" {
			value = strings.ToLower(value)
			return strings.Contains(value, "utf-8") || strings.Contains(value, "utf8")
		}
	}
	return true
}
