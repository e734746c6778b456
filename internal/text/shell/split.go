package shell

import "strings"

// Split is like strings.Split at spaces, but a command stays in one piece. A line may end only
// between pieces: if it ended within a command, a shell would run the first part without its last
// arguments, and then take these for a command of their own.
func Split(text string) []string {
	var pieces []string
	for {
		end := pieceLen(text)
		pieces = append(pieces, text[:end])
		if end == len(text) {
			return pieces
		}
		text = text[end+1:]
	}
}

// pieceLen returns the length of the first piece of text: a command, a flag with a value in quotes, or
// a word of the sentence.
func pieceLen(text string) int {
	if IsCommand(text) {
		return commandLen(text)
	}
	word, rest, _ := strings.Cut(text, " ")
	if strings.HasPrefix(word, "--") && (strings.HasPrefix(rest, "'") || strings.HasPrefix(rest, `"$(`)) {
		return len(word) + 1 + wordLen(rest)
	}
	return len(word)
}

// Words returns the words of a command, with their quotes. Only between these may a backslash
// continue the command on the next line.
func Words(command string) []string {
	var words []string
	for command != "" {
		end := wordLen(command)
		words = append(words, command[:end])
		command = strings.TrimLeft(command[end:], " ")
	}
	return words
}

// IsCommand reports whether text begins with a command, or with the sign that opens one in a sentence.
func IsCommand(text string) bool {
	text = strings.TrimLeft(text, "(`\"")
	rest, found := strings.CutPrefix(text, "holdfast ")
	if found && rest != "" && rest[0] >= 'a' && rest[0] <= 'z' {
		return true
	}
	return strings.HasPrefix(text, "chown -R ")
}

// commandLen returns the length of the command at the start of text, up to a space. The command ends
// with its clause, or with the quotes around it.
func commandLen(text string) int {
	end := 0
	if opener := strings.TrimLeft(text, "(")[0]; opener == '"' || opener == '`' {
		inside := strings.IndexByte(text, opener) + 1
		end = inside + max(0, strings.IndexByte(text[inside:], opener))
		rest, _, _ := strings.Cut(text[end:], " ")
		return end + len(rest)
	}
	for {
		end += wordLen(text[end:])
		if end == len(text) || strings.ContainsRune(".,;:)", rune(text[end-1])) {
			return end
		}
		if next := text[end+1:]; next == "" || next[0] == ' ' || next[0] == '(' {
			return end
		}
		end++
	}
}

// wordLen returns the index of the first space of text that is not in quotes, or else its length.
// A quote that is never closed, such as an apostrophe, is an ordinary character.
func wordLen(text string) int {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case ' ':
			return i
		case '\\':
			i++
		case '\'', '"':
			i += 1 + strings.IndexByte(text[i+1:], c)
		}
	}
	return len(text)
}
