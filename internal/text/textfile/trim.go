package textfile

import (
	"strings"
	"unicode"
)

// Trim returns a line, or what a shell has read from a file of one line, without byte order marks,
// blanks and line ends around it.
func Trim(line string) string {
	for _, mark := range []string{"\xff\xfe", "\xfe\xff"} { // of ASCII in UTF-16, a shell drops only the zeros
		line = strings.TrimPrefix(line, mark)
	}
	return strings.TrimFunc(line, func(r rune) bool { return r == '\ufeff' || unicode.IsSpace(r) })
}
