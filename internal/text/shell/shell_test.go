package shell_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Every text must arrive as it is when sh reads its word, also after it was made safe for a terminal
// and a browser has joined its spaces.
func TestTextsArrive(t *testing.T) {
	texts := paste.Texts()
	for b := 1; b < 256; b++ {
		texts = append(texts, string([]byte{byte(b), '1', byte(b)}))
	}
	command := "holdfast"
	for _, text := range texts {
		command += " " + shell.Word(text)
	}
	shown := strings.ReplaceAll(plaintext.Escape(command), "  ", " ")
	paste.Check(t, shown, append([]string{"holdfast"}, texts...)...)
}

// Ordinary values must stay easy to read, and a leading dash must not make a flag.
func TestSpelling(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{shell.Word("rooms:57"), `rooms:57`},
		{shell.Word("cooldown=10m"), `cooldown=10m`},
		{shell.Word("größe 1"), `'größe 1'`},
		{shell.Word("=sh"), `'=sh'`},
		{shell.Word("a\tb"), `"$(printf 'a\011b')"`},
		{shell.Name("web-3"), `"web-3"`},
		{shell.Name("$x"), `'$x'`},
		{shell.Name("-x"), `-- "-x"`},
		{shell.Path("/var/lib/holdfast"), `/var/lib/holdfast`},
		{shell.Path("-a b"), `'./-a b'`},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}

// Split must keep each command in one piece, and split the sentence around it at its spaces.
func TestSplit(t *testing.T) {
	cases := []string{
		"",
		"it's|a||holdfast",
		"See:|holdfast chain show a.|Then:|holdfast thaw",
		"it|ends|(holdfast chain retry a)|soon",
		"run|`holdfast raft transfer n1`.|Then",
		`if|"holdfast chain grant CHAIN"|says|so`,
		`"holdfast|is|open`,
		"add|--ignore-column 'a b',|or|--all|of|them",
		"holdfast chain adopt --node NODE|(its|copies|win)",
		"first:|chown -R me '/a b' && chmod -R u+rwX '/a b'",
	}
	for _, name := range paste.Names() {
		name = strings.ReplaceAll(name, "|", "")
		cases = append(cases, "Run:|holdfast pool drain p "+shell.Name(name)+";|or|wait")
	}
	for _, c := range cases {
		want := strings.Split(c, "|")
		if got := shell.Split(strings.Join(want, " ")); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A command must mean the same if a backslash continues it after each of its words.
func TestWords(t *testing.T) {
	command := "holdfast"
	for _, text := range paste.Texts() {
		command += " " + shell.Word(text)
	}
	paste.Check(t, strings.Join(shell.Words(command), " \\\n  "), append([]string{"holdfast"}, paste.Texts()...)...)
}
