package plaintext

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

// What controls a terminal or hides text is escaped, and the text of all scripts is not.
func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"a\x1b[2J\r\a\x00\x7f":               `a\u001b[2J\u000d\u0007\u0000\u007f`,
		"\u009b31m\u0085":                    `\u009b31m\u0085`,
		"\u202egpj\u202c\u2066\u061c":        `\u202egpj\u202c\u2066\u061c`,
		"a\u2028\u200b\ufeff\U000e0041":      `a\u2028\u200b\ufeff\udb40\udc41`,
		"ad\u200dmin\u3164":                  `ad\u200dmin\u3164`,
		"m\xfcller\x9b":                      `m\ufffdller\ufffd`,
		"a\tb\n" + `R&D "wait" C:\new`:       "",
		"Zürich 東京\u3000שלום e\u0301 \ufffd": "",
		"می\u200cخواهم 👩\u200d💻":             "",
	} {
		if want == "" {
			want = text
		}
		var out strings.Builder
		if n, err := io.WriteString(Writer{&out}, text); n != len(text) || err != nil || out.String() != want {
			t.Errorf("%q became %q (%d, %v), want %q", text, out.String(), n, err, want)
		}
		data, _ := json.Marshal(text)
		var before, after string
		json.Unmarshal(data, &before)
		if err := json.Unmarshal([]byte(Escape(string(data))), &after); err != nil || after != before {
			t.Errorf("the JSON of %q now means %q: %v", text, after, err)
		}
	}
}

// Line feeds and tabs become visible in strings only, however the JSON is cut into reads.
func TestSingleLines(t *testing.T) {
	const in, want = "[\n\t" + `"a\nb\t\\n\"t\\\n"]`, "[\n\t" + `"a\\nb\\t\\n\"t\\\\n"]`
	if err := iotest.TestReader(SingleLines(iotest.OneByteReader(strings.NewReader(in))), []byte(want)); err != nil {
		t.Error(err)
	}
}
