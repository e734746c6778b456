// Package shell writes the commands that Holdfast prints, so that a POSIX shell reads them as they
// are meant. Each value in a command goes through [Word], [Name] or [Path], unless it is a number
// or a checked id. Code that breaks text into lines uses [Split], which keeps commands whole.
//
// The package runs nothing. All functions are safe for concurrent use.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// plainSigns are the characters besides ASCII letters and digits that mean nothing to a shell.
const plainSigns = "-_./:=,@%+"

// lineFeed spells a line feed at the end of a word, where a shell would drop it from the output of
// printf. IFS is a space, a tab and a line feed.
const lineFeed = `"${IFS#??}"`

// Word returns text as one word of a command. It adds quotes only if they are necessary. The word
// keeps its meaning in a terminal, a table and a web page: it has no line break, no invisible
// character, and no two spaces in a row.
//
// Use it for the value of a flag. An argument that may begin with a dash needs [Name] or [Path].
func Word(text string) string {
	if isPlain(text) {
		return text
	}
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isInvisible) {
		return singleQuoted(text)
	}
	body := strings.TrimRight(text, "\n")
	return printed(body) + strings.Repeat(lineFeed, len(text)-len(body))
}

// Name returns a name that a user chose, as the last argument of a command. It always has quotes,
// like such names in sentences. If it begins with a dash, "--" comes first, so that it is no flag.
func Name(name string) string {
	word := Word(name)
	if word == name {
		word = `"` + name + `"`
	}
	if strings.HasPrefix(name, "-") {
		return "-- " + word
	}
	return word
}

// Path returns the name of a file as a word that no program takes for a flag.
func Path(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	return Word(path)
}

// isPlain reports whether text needs no quotes. zsh expands a word that begins with "=".
func isPlain(text string) bool {
	special := func(r rune) bool { return !isAlphanumeric(r) && !strings.ContainsRune(plainSigns, r) }
	return text != "" && text[0] != '=' && !strings.ContainsFunc(text, special)
}

func isAlphanumeric(r rune) bool {
	return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
}

// isInvisible reports whether r would be replaced on its way to the screen, or be lost in a copy.
func isInvisible(r rune) bool {
	return !unicode.IsPrint(r) || plaintext.Escape(string(r)) != string(r)
}

// singleQuoted returns text in single quotes. It closes and opens them between two spaces, because
// a browser would show those as one.
func singleQuoted(text string) string {
	text = strings.ReplaceAll(text, "'", `'\''`)
	for strings.Contains(text, "  ") {
		text = strings.ReplaceAll(text, "  ", " '' ")
	}
	return "'" + text + "'"
}

// printed returns a word that lets printf write text from octal escapes. The shorter $'...' is
// unknown to dash, the sh of Debian.
func printed(text string) string {
	var format strings.Builder
	for i, b := range []byte(text) {
		if isAlphanumeric(rune(b)) || i > 0 && strings.ContainsRune("-_./", rune(b)) {
			format.WriteByte(b)
		} else {
			fmt.Fprintf(&format, `\%03o`, b)
		}
	}
	return `"$(printf '` + format.String() + `')"`
}
