package kit

import (
	"fmt"
	"io"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// Progress is a line on a terminal, which counts chains or shows any text. A nil progress prints nothing.
type Progress struct {
	to    io.Writer
	count int
	began time.Time
}

// Progress returns nil if stderr is not a terminal.
func (p *Program) Progress() *Progress {
	if kind, _ := p.Env("TERM"); kind == "dumb" || Columns(p.Stderr) == 0 {
		return nil
	}
	return &Progress{to: plaintext.Raw(p.Stderr), began: time.Now()}
}

// Add adds to the count and prints it.
func (g *Progress) Add(count int) {
	if g != nil {
		g.count += count
		g.Show(fmt.Sprintf("%d chains, %.0f a second", g.count, float64(g.count)/max(time.Since(g.began).Seconds(), 0.001)))
	}
}

// Show replaces the line.
func (g *Progress) Show(line string) {
	if g != nil {
		fmt.Fprintf(g.to, "\r\x1b[K%s", plaintext.Line(line))
	}
}

// Clear erases the line.
func (g *Progress) Clear() {
	if g != nil {
		fmt.Fprint(g.to, "\r\x1b[K")
	}
}
