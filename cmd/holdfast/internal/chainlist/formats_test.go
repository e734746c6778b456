package chainlist

import (
	"strings"
	"testing"
)

// What database clients, Holdfast and writers of YAML print gives the chains that it shows. A first
// line that may be a header is named in a warning.
func TestFormats(t *testing.T) {
	const (
		two   = "a desired=2 / b"
		chain = `{"id":"a","generation":7,"spec":{"desired":2,"gap":null},"owner":{"node":"n1"},"key":"k"}`
		page  = `{"chains":[` + chain + `],"next":"a","deleted":[],"revision":9}` + "\n"
	)
	for _, test := range []struct{ text, want, warning string }{
		{"slug\na\n", "slug / a", "line 1: slug is taken for a chain"},
		{"# x\n\n\"Column1\",\nt1\n", "Column1 / t1", "line 3: Column1 is taken for a chain"},
		{"Tenants\nslug\na\n", "slug / a", "slug is taken for a chain"},
		{"t-9\nt-10\n", "t-9 / t-10", ""},
		{"a\n--------\nb\n", "a / b", "a is taken for a chain"},
		{"id\nweb\n---\nb\n", "web / b", ""},
		{"Report\n======\nid,desired\na,2\nb,\n", two, "taken for a title"},
		{"Date: today\nBy: me\nid,desired\na,2\nb,\n", two, "taken for a title"},
		{"chains:\n  a\n  b\n", "a / b", "taken for a header"},

		{" id | copies \n----+--------\n a  |      2\n b  |       \n(2 rows)\n\nTime: 0.3 ms\n", two, ""},
		{"SET\n slug | copies\n------+---\n a | 2\n b | (null)\n(2 Zeilen)\n", two, `"slug" for the ids`},
		{" slug \n------\n name\n slug\n(2 rows)\n", "name / slug", `"slug" for the ids`},
		{" id \n----\n a\n \n(2 rows)\n", "a", "line 5 counts 2 rows, but the list has 1"},
		{" id \n----\n(0 rows)\n", "", "no chains"},
		{"slug\n----\na\n", "a", `"slug" for the ids`},
		{"id|copies\na|2\nb|\n(2 rows)\n", two, ""},
		{"slug copies\n---- ------\na         2\n(1 row)\n", "a desired=2", `"slug" for the ids`},
		{"datname\na\n(1 row)\n", "a", `"datname" for the ids`},
		{"a\nb\n(2 rows)\n", "a / b", "a is taken for a chain"},
		{"+--+--+\n| id | copies |\n+--+--+\n| a | 2 |\n| b | NULL |\n+--+--+\n2 rows in set (0 sec)\n", two, ""},
		{"My list\n┌──────┐\n│ slug │\n├──────┤\n│ a    │\n└──────┘\n", "a", `"slug" for the ids`},
		{
			"id|owned|weight|near|prefer\na|t|1.500|{x=1,\"y > 2\"}|{}\n(1 row)\n",
			`a near=["x=1","y > 2"] owned=true prefer=[] weight=1.5`, "",
		},

		{chain, "a desired=2", ""},
		{page, "a desired=2", "only one page"},
		{page + `{"next":null,"chains":["b"]}`, two, ""},

		{"- id: a\n  desired: 2\n- id: b\n", two, ""},
		{"---\n# c\nchains:\n  - {name: a, spec: {copies: 2, gap: ~}}\n  - b\n", two, ""},
		{"- name\n- 007\n- no\n", "name / 007 / no", ""},
		{"tenants: [a, b]\n", "a / b", ""},
		{"id: a\nlabels: {v: 1.10}\nrequire:\n- x=1\n", `a labels={"v":"1.10"} require=["x=1"]`, ""},
	} {
		for _, text := range saved(test.text) {
			got, warnings, err := read(text, Options{})
			warned := strings.Contains(warnings, test.warning) && (test.warning == "") == (warnings == "")
			if err != nil || got != test.want || !warned {
				t.Errorf("%q:\n got %s, %q, %v\nwant %s, %q", text, got, warnings, err, test.want, test.warning)
				break
			}
		}
	}
}

// What these formats cannot say clearly is refused with the cause.
func TestFormatRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"-[ RECORD 1 ]\nid | a\n":               "without -x",
		"id|label:x|label:y\na|1|2|\n(1 row)\n": "psql --csv",
		"- id: a\n- id: b\n  desird: 2\n":       `line 2: unknown field "desird"`,
		"- id: a\n\tdesired: 2\n":               "indented with a tab",
		"a:\n  desired: 2\n":                    "expected one list of chains",
		`{"id":"a","spec":{},"owner":"n1"}`:     `unknown field "owner"`,
		`{"chains":["a"],"desired":2}`:          "expected }",
		`{"chains":["a"],"next":`:               "expected }",
	} {
		if got, _, err := read(text, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want an error with %q", text, got, err, want)
		}
	}
}
