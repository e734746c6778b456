package placement

import (
	"strings"
	"testing"
)

// Keys of Kubernetes are valid in labels and expressions, up to its limits.
func TestPrefixedKeys(t *testing.T) {
	longest := strings.Repeat("a.", 126) + "a/" + strings.Repeat("N", 63)
	for key, valid := range map[string]bool{
		"app.kubernetes.io/name": true, "example.com/My_Name.v2": true, longest: true,
		"a" + longest: false, longest + "N": false, "a..b/c": false, "-a/c": false, "a_b/c": false, "a/": false, "/a": false, "a/b/c": false,
	} {
		for _, s := range []Spec{{Labels: Labels{{key, "x"}}}, {Near: []string{"!" + key}}, {Colocate: []string{key + "=x"}}} {
			if _, err := s.Normalize(); (err == nil) != valid || s.PrefixedKey() != key {
				t.Errorf("%+v: %v, prefixed key %q", s, err, s.PrefixedKey())
			}
		}
	}
	if key := (&Spec{Require: []string{"path=/a/b"}}).PrefixedKey(); key != "" {
		t.Errorf("a slash in a value counts as the key %q", key)
	}
}

// Sizes are numbers however they are spelled. Names that end in a letter, and values in quotes, are texts.
func TestTypedCapabilities(t *testing.T) {
	for value, want := range map[string]any{
		"24gb": 24e9, "24 GB": 24e9, "24G": 24e9, " 2Ki": 2048.0, "1e3": 1000.0, "1.10": 1.1,
		"4k": "4k", "10g": "10g", "1080p": "1080p", "7B": "7B", "1.2.3": "1.2.3", "1,5": "1,5", "a100": "a100", "GB": "GB",
		`"24G"`: "24G", "'1.10'": "1.10",
	} {
		if c, err := ParseCapability("k=" + value); err != nil || (Capabilities{c}).Map()["k"] != want {
			t.Errorf("%s: got %+v, %v; want %v", value, c, err, want)
		}
	}
}
