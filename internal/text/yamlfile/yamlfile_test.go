package yamlfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/testing/allocated"
)

type sample struct {
	Name   string            `json:"name"`
	Count  int               `json:"count"`
	Share  *float64          `json:"share"`
	On     bool              `json:"on"`
	Zones  []string          `json:"zones"`
	Labels map[string]string `json:"labels"`
	Parts  []sample          `json:"parts"`
}

func read(text string) (s sample, err error) {
	v, err := Parse([]byte(text))
	if err == nil {
		err = v.Decode(&s)
	}
	return s, err
}

// Text that looks like something else must stay as it is, as a key and as a value. Misread must
// return what earlier builds made of it.
func TestTextStaysAsTyped(t *testing.T) {
	for text, earlier := range map[string]string{
		"no": "false", "Y": "true", "OFF": "false", "True": "true", "nO": "nO", "010": "8", "08": "8", "0123": "83",
		"1.10": "1.1", "1.0": "1", "1e3": "1000", "0x1F": "31", "0b11": "3", "1_000": "1000", "+1": "1", ".5": "0.5",
		"12e30": "1.2e+31", "1e-7": "1e-7", "1e999": "1e999", "123456789012345678901": "123456789012345680000",
		"2026-01-02": "2026-01-02", "12:30": "12:30", "1.2.3": "1.2.3", "null": "null", "~": "~", "inf": "inf",
	} {
		got, err := read(fmt.Sprintf("zones:\n- %s\nlabels:\n  %[1]s: %[1]s\n", text))
		want := sample{Zones: []string{text}, Labels: map[string]string{text: text}}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v %s", text, err, diff)
		}
		v, _ := Parse(fmt.Appendf(nil, "- %s\n- '%[1]s'\n- !!str %[1]s", text))
		if got := []string{v.Items[0].Misread(), v.Items[1].Misread(), v.Items[2].Misread()}; !cmp.Equal(got, []string{earlier, text, text}) {
			t.Errorf("%s was misread as %q, want %s without quotes", text, got, earlier)
		}
	}
}

// The ways to write and save the same file must give the same result.
func TestSpellings(t *testing.T) {
	const plain = "name: no\ncount: 10\non: true\nlabels: {a: b}\n"
	want := sample{Name: "no", Count: 10, On: true, Labels: map[string]string{"a": "b"}}
	for _, text := range []string{
		plain,
		"\ufeff" + strings.ReplaceAll(plain, "\n", " \t\r\n"),
		"\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		strings.ReplaceAll(plain, "\n", "\r"),
		"%YAML 1.2\n# comment\n---\n" + plain + "\t\n\t# comment\n...\n---\n",
		"name: no\ncount: 010\n\ufeff---\n---\non: Yes\nlabels: {a: b}\nshare: null\nzones:\n",
		"Name: 'no'\nCOUNT: 0xa\non: ON\nlabels:\n  a: b",
		"{\n\t\"name\": \"no\",\n\t\"count\": 1e1, \"on\": true, \"labels\": {\"a\": \"b\"}, \"share\": null\n}",
		"<<: [{name: other, count: 10.0}, {count: 3, on: y}]\nname: no\nlabels: {<<: &l {a: &b b}, a: *b}",
	} {
		if got, err := read(text); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

// An error must name the line, and the key if there is one.
func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\nname: b":                         `line 2: key "name" already set in line 1`,
		"name: a\nNAME: b":                         `line 2: key "NAME" already set in line 1`,
		"name: a\n---\nname: b":                    `line 3: key "name" already set in line 1`,
		"labels:\n  a: b\n  'a': c":                `line 3: key "a" already set in line 2`,
		"name: a\n---\n- b":                        `line 3: the document after "---" is a list`,
		"name: a\n---\ncount: [":                   "or below: invalid YAML",
		"name: a\nlabels:\n\ta: b":                 "line 3 is indented with a tab",
		"name: a\n\tcount: 1":                      "line 2 is indented with a tab",
		"name: a\nzones: [a, b\non: y":             "line 2 or below: invalid YAML",
		"on: y\nname: a: b":                        "line 2: invalid YAML: mapping values",
		"on: y\nname: \x1b[0m":                     "line 2: invalid YAML: control characters",
		"on: y\nname: m\xfcller":                   "line 2 is not UTF-8",
		"on: y\nzones: [!gpu]":                     `line 2: put text that begins with "!" in quotes`,
		"a: [{b: ['c', !spot]}]":                   `line 1: put text that begins with "!" in quotes`,
		"on: y\nzones: [!gpu ]":                    `line 2: unknown tag "!gpu"`,
		"on: y\nzones: [*all]":                     "line 2: alias without an anchor",
		"on: y\nname: {{ host }}":                  "line 2: a key is a mapping",
		"name:\u00a0a\non: y":                      "line 1 has a no-break space",
		"```yaml\nname: a\n```":                    "line 1 is Markdown",
		"<<: a":                                    "line 1: <<: want a mapping",
		"parts:\n- name: a\n- count: 1.5":          `line 3: parts[1].count: "1.5" is not a whole number`,
		"parts:\n- nome: a":                        `line 2: parts[0]: unknown field "nome"; did you mean "name"?`,
		"parts:\n- qqqq: a":                        `line 2: parts[0]: unknown field "qqqq": use name, count`,
		"on: maybe":                                `line 1: on: "maybe" is neither true nor false`,
		"share: .nan":                              `line 1: share: ".nan" is not a number`,
		"zones: a":                                 "line 1: zones: want a list, got a single value",
		"labels: {\"\\e\": []}":                    `line 1: "labels.\x1b": want a single value`,
		"name: a\nparts: &self [{parts: [*self]}]": "line 2: aliases expand to more than 32 levels",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

// A file past a limit must be refused with that limit, before much memory is spent.
func TestLimits(t *testing.T) {
	laughs := "a0: &a0 [x, x]\n"
	for i := range 20 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d, *a%[2]d]\n", i+1, i)
	}
	for name, c := range map[string]struct{ text, want string }{
		"aliases of aliases": {laughs, "aliases expand to more than 250000 keys and values"},
		"aliases of a text":  {"- &a " + strings.Repeat("x", 100_000) + strings.Repeat("\n- *a", 100), "aliases expand to more than 4 MiB"},
		"bytes":              {strings.Repeat("#", BytesMax+1), "more than 4 MiB"},
		"values":             {"[" + strings.Repeat("a,", ValuesMax) + "]", "more than 250000 keys and values"},
		"tags":               {"%TAG ! " + strings.Repeat("x", 100_000) + "\n---" + strings.Repeat("\n- !a b", 1000), "%TAG"},
		"deep":               {strings.Repeat("[", 40) + strings.Repeat("]", 40), "more than 32 levels"},
		"very deep":          {strings.Repeat("- ", 20_000), "more than 32 levels"},
	} {
		var err error
		spent := allocated.Bytes(func() { _, err = Parse([]byte(c.text)) })
		if err == nil || !strings.Contains(err.Error(), c.want) || spent > 16<<20 {
			t.Errorf("%s: %v after %d bytes, want %s", name, err, spent, c.want)
		}
	}
}

// Any bytes must be read, or refused in one line.
func FuzzParse(f *testing.F) {
	f.Add("name: a\n---\nparts: [&a {count: 010, labels: {x: y}}, {<<: *a, on: no}]")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := read(text); err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("%q", err)
		}
	})
}
