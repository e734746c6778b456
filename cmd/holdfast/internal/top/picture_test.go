package top

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Wide characters must not push a line past the terminal's edge, nor a column out of its place.
func TestWideCharacters(t *testing.T) {
	var p Picture
	p.add(20, span{plain, pad("東京", 6)}, span{plain, "|"})
	p.add(20, span{plain, pad("🚀🚀🚀🚀", 6)}, span{plain, "|"})
	p.add(7, span{plain, "東京都千代田区"})
	if got, want := p.Text(), "東京  |\n🚀🚀… |\n東京都…\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// The figure that ends a sentence of an answer must not run into the one that begins the next.
func TestAnswerInRows(t *testing.T) {
	var p Picture
	p.answer(100, "Doing  ", says{plain, "Waiting.", "The lowest is orders on n4, with 0.2. 1 chain is in cooldown."})
	want := "Doing  Waiting.\n       The lowest is orders on n4, with 0.2.\n       1 chain is in cooldown.\n"
	if got := p.Text(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// A command must mean the same when it is pasted from a terminal of any width that its words fit in.
func TestWrappedCommandsCanBePasted(t *testing.T) {
	for _, name := range paste.Names() {
		word := shell.Name(name)
		for _, spare := range []int{4, 20, 60} {
			var p Picture
			p.wrap(len(word)+spare+len("holdfast"), 1, span{plain, " To end that: holdfast pool uncordon rooms " + word})
			want := []string{"holdfast", "pool", "uncordon", "rooms"}
			if strings.HasPrefix(name, "-") {
				want = append(want, "--")
			}
			_, command, _ := strings.Cut(p.Text(), "that:")
			paste.Check(t, command, append(want, name)...)
		}
	}
}
