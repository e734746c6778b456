package main

import (
	"fmt"
	"io"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// progress is a line on a terminal, which counts chains or shows any text. A nil progress prints nothing.
type progress struct {
	to    io.Writer
	count int
	began time.Time
}

// progress returns nil if stderr is not a terminal.
func (p *program) progress() *progress {
	if kind, _ := p.env("TERM"); kind == "dumb" || columns(p.stderr) == 0 {
		return nil
	}
	return &progress{to: plaintext.Raw(p.stderr), began: time.Now()}
}

// add adds to the count and prints it.
func (g *progress) add(count int) {
	if g != nil {
		g.count += count
		g.show(fmt.Sprintf("%d chains, %.0f a second", g.count, float64(g.count)/max(time.Since(g.began).Seconds(), 0.001)))
	}
}

// show replaces the line.
func (g *progress) show(line string) {
	if g != nil {
		fmt.Fprintf(g.to, "\r\x1b[K%s", plaintext.Line(line))
	}
}

// clear erases the line.
func (g *progress) clear() {
	if g != nil {
		fmt.Fprint(g.to, "\r\x1b[K")
	}
}
