// Package plaintext makes text safe to show. It replaces the characters that control a terminal, or
// that hide or reorder text, by escape sequences such as \u001b. These are the sequences of JSON, so
// a JSON document keeps its meaning. Letters and signs of all scripts stay as they are.
//
// All functions are safe for concurrent use.
package plaintext

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape returns text with only line feeds and tabs left of its control characters. A byte that is
// not UTF-8 becomes \ufffd.
func Escape(text string) string {
	var out strings.Builder
	done, before := 0, rune(0)
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && size == 1 || isHidden(r) && !joins(before, r, text[i+size:]) {
			out.WriteString(text[done:i])
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&out, `\u%04x`, unit)
			}
			done = i + size
		}
		i, before = i+size, r
	}
	if done == 0 {
		return text
	}
	return out.String() + text[done:]
}

// Line is like [Escape], but also replaces line feeds and tabs.
func Line(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(Escape(text), "\n", `\n`), "\t", `\t`)
}

// Quote returns [Line] of text in double quotes. Quotes and backslashes in it stay as they are.
func Quote(text string) string { return `"` + Line(text) + `"` }

// isHidden reports whether r acts on other text, or has no shape.
func isHidden(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' && r != '\n' && r != '\t' || r == 0x7f
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Other_Default_Ignorable_Code_Point) &&
		!unicode.Is(unicode.Prepended_Concatenation_Mark, r)
}

// joins reports whether r is a joiner or non-joiner that is part of the spelling, as in Persian,
// Indic scripts and emoji.
func joins(before, r rune, rest string) bool {
	after, _ := utf8.DecodeRuneInString(rest)
	visible := func(r rune) bool { return r >= utf8.RuneSelf && r != utf8.RuneError && !isHidden(r) }
	return (r == '\u200c' || r == '\u200d') && visible(before) && visible(after)
}

// Writer applies [Escape] to all that is written. A write must not end within a character.
type Writer struct{ Raw io.Writer }

// Write implements io.Writer.
func (w Writer) Write(b []byte) (int, error) {
	if _, err := w.Raw.Write([]byte(Escape(string(b)))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Raw returns the writer below w if w is a [Writer], and else w. It is for data, and for the
// program's own escape sequences.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(Writer); ok {
		return escaping.Raw
	}
	return w
}
