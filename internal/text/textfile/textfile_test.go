package textfile

import (
	"strings"
	"testing"
)

// Each encoding of a text gives the same UTF-8.
func TestDecode(t *testing.T) {
	for _, data := range []string{
		"aü😀", "\xef\xbb\xbfaü😀",
		"\xff\xfea\x00\xfc\x00\x3d\xd8\x00\xde", "a\x00\xfc\x00\x3d\xd8\x00\xde",
		"\xfe\xff\x00a\x00\xfc\xd8\x3d\xde\x00", "\x00a\x00\xfc\xd8\x3d\xde\x00",
	} {
		if got, err := Decode([]byte(data)); err != nil || string(got) != "aü😀" {
			t.Errorf("Decode(%q) = %q, %v", data, got, err)
		}
	}
}

// Text that would be stored garbled is refused with the cause.
func TestDecodeRefuses(t *testing.T) {
	for data, want := range map[string]string{
		"a\nm\xfcller":                  "line 2 is not UTF-8 text (byte 0xfc)",
		"\xff\xfe\x00\x00a\x00\x00\x00": "line 1 is not UTF-8",
		"\xff\xfea\x00b":                "begins as UTF-16",
		"\xff\xfe\x3d\xd8":              "begins as UTF-16",
		"\xff\xfe\x3d\xd8a\x00":         "begins as UTF-16",
	} {
		if _, err := Decode([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Decode(%q): %v, want %q", data, err, want)
		}
	}
}
