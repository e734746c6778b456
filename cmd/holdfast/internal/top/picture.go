package top

import (
	"strings"
	"unicode"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// style is how text looks. Only exceptions have a colour, which is the terminal's own.
type style int

const (
	plain style = iota
	bold
	moving
	short
	gone
	inverse
)

// code returns the parameters of the escape sequence that begins the style.
func (s style) code(colours bool) string {
	switch {
	case s == plain:
		return "0"
	case s == inverse:
		return "0;7"
	case s == bold || !colours:
		return "0;1"
	case s == moving:
		return "0;34"
	case s == short:
		return "0;33"
	}
	return "0;1;31"
}

// span is text of one style.
type span struct {
	style style
	text  string
}

type line []span

func (l line) width() int {
	n := 0
	for _, s := range l {
		n += displaywidth.String(s.text)
	}
	return n
}

// to adds spaces up to a column.
func (l line) to(column int) line {
	return append(l, span{plain, strings.Repeat(" ", max(0, column-l.width()))})
}

// Picture is what a terminal shows.
type Picture struct{ lines []line }

// add adds a line, which is cut at width.
func (p *Picture) add(width int, l ...span) {
	left := width
	for i := range l {
		l[i].text = printable(l[i].text)
		n := displaywidth.String(l[i].text)
		if n > left {
			if left <= 0 {
				l = l[:i]
				break
			}
			l[i].text = pad(l[i].text, left)
			l = l[:i+1]
			break
		}
		left -= n
	}
	p.lines = append(p.lines, l)
}

// wrap adds text that continues on the next lines, from column indent on. A command stays on one line
// if it fits, and else continues after a backslash, so that it can be pasted.
func (p *Picture) wrap(width, indent int, l ...span) {
	var now line
	for _, s := range l {
		for i, piece := range shell.Split(s.text) {
			gap := ""
			if i > 0 {
				gap = " "
			}
			for k, part := range continued(piece, width-indent) {
				at := now.width()
				if k > 0 || at+displaywidth.String(gap+part) > width && at > indent {
					p.add(width, now...)
					now = line{{plain, strings.Repeat(" ", indent)}}
					gap = ""
				}
				now = append(now, span{s.style, gap + part})
			}
		}
	}
	p.add(width, now...)
}

// continued returns the lines of a piece of [shell.Split]. Only a command that is wider than width has
// several, and each but the last ends with a backslash.
func continued(piece string, width int) []string {
	const backslash = ` \`
	if !shell.IsCommand(piece) || displaywidth.String(piece) <= width {
		return []string{piece}
	}
	words := shell.Words(piece)
	var lines []string
	text := words[0]
	for _, word := range words[1:] {
		if displaywidth.String(text+" "+word+backslash) <= width {
			text += " " + word
			continue
		}
		lines = append(lines, text+backslash)
		text = word
	}
	return append(lines, text)
}

// beside adds pictures side by side.
func (p *Picture) beside(width, column int, all []*Picture) {
	for row := 0; ; row++ {
		l, more := line{{plain, " "}}, false
		for i, q := range all {
			if row < len(q.lines) {
				l, more = append(l.to(1+i*column), q.lines[row]...), true
			}
		}
		if !more {
			return
		}
		p.add(width, l...)
	}
}

// printable replaces what would control the terminal: operators write some of the texts.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

// Text returns the picture without styles.
func (p *Picture) Text() string {
	var out strings.Builder
	for _, l := range p.lines {
		row := ""
		for _, s := range l {
			row += s.text
		}
		out.WriteString(strings.TrimRight(row, " ") + "\n")
	}
	return out.String()
}

// Escaped returns the picture for a terminal in raw mode, from its upper left corner on.
func (p *Picture) Escaped(colours bool) string {
	var out strings.Builder
	out.WriteString("\x1b[H")
	for i, l := range p.lines {
		if i > 0 {
			out.WriteString("\r\n")
		}
		now := plain
		for _, s := range l {
			if s.style != now && strings.TrimSpace(s.text) != "" {
				now = s.style
				out.WriteString("\x1b[" + now.code(colours) + "m")
			}
			out.WriteString(s.text)
		}
		out.WriteString("\x1b[0m\x1b[K")
	}
	out.WriteString("\x1b[J")
	return out.String()
}

// ASCII replaces the signs of a picture, for terminals without UTF-8.
func ASCII(picture string) string {
	picture = strings.NewReplacer("●", "#", "◐", "+", "○", "o", "│", "|", "┊", ":", "▲", "^", "…", ".", "“", `"`, "”", `"`, "·", "*",
		"━", "=", "─", "-", "╌", ".", "←", "<", "→", ">", "↑", "up", "↓", "down").Replace(picture)
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return '?'
		}
		return r
	}, picture)
}
