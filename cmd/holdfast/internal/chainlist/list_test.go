package chainlist

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// read returns the chains of a list, separated by " / ", each with the settings that it has.
func read(text string, opts Options) (chains, warnings string, err error) {
	l, err := Read(strings.NewReader(text), opts)
	if err != nil {
		return "", "", err
	}
	var all []string
	for batch := range l.Batches(2, 1<<20) {
		for _, item := range batch {
			var fields map[string]json.RawMessage
			data, _ := json.Marshal(item.Spec)
			_ = json.Unmarshal(data, &fields)
			words := []string{item.ID}
			for _, key := range slices.Sorted(maps.Keys(fields)) {
				if value := string(fields[key]); value != "null" {
					words = append(words, key+"="+strings.ReplaceAll(value, `\u003e`, ">"))
				}
			}
			if item.From != "" {
				words = append(words, "from="+string(item.From))
			}
			all = append(all, strings.Join(words, " "))
		}
	}
	return strings.Join(all, " / "), strings.Join(l.Warnings, "\n"), nil
}

// saved returns a text in every encoding, with every kind of line end.
func saved(text string) (all []string) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		text := strings.ReplaceAll(text, "\n", end)
		var little, big []byte
		for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
			little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
		}
		all = append(all, text, "\ufeff"+text, string(little), string(big))
	}
	return all
}

// Each list gives the chains that its writer meant, however it is encoded, and warns of what it leaves out.
func TestLists(t *testing.T) {
	const two = "a desired=2 / b"
	for _, test := range []struct{ text, want, warning string }{
		{"", "", "no chains"},
		{"a\n\n# c\n  b  \n\ufeff007\n\x1a", "a / b / 007", "a is taken for a chain"},
		{"\"a\"\n'b'\n=\"007\"\nc;;\n;;\n", "a / b / 007 / c", "a is taken for a chain"},
		{"tenant_id\nacme\n", "acme", ""},
		{"Order ID\nacme\n", "acme", ""},
		{"\nName\n----\nacme\n", "acme", "line 2: Name is taken for a header"},
		{"Tenants\nid\nacme\n", "acme", `line 1: "Tenants" is taken for a title`},
		{"database\nname\nweb\n", "database / name / web", "database is taken for a chain"},
		{"# a list\nCustomers\nacme\n", "Customers / acme", "line 2: Customers is taken for a chain"},
		{"#\tnew ones\na\n", "a", "a is taken for a chain"},
		{"order_id\nacme\n", "order_id / acme", "order_id is taken for a chain"},
		{"a\nb\na\n", "a / b", "line 3 repeats chain a of line 1"},
		{"1.23E11\n", "1.23E11", "a spreadsheet has rounded"},
		{"1-Mar\n", "1-Mar", "looks like a date"},

		{`{"id":"a","spec":{"desired":2.0}}` + "\nb\n", two, ""},
		{`{"ID":"a","Spec":{"Desired":2},"from":null},` + "\n" + `{"id":"b","spec":null}`, two, ""},
		{`[{"id":"a","spec":{"desired":2}},"b"]`, two, ""},
		{"[\n  {\n    \"Name\":  \"a\",\n    \"Desired\":  \"2\"\n  },\n  {\"Name\": \"b\", \"Desired\": \"\"}\n]\n", two, ""},
		{`{ "chains": [{"id":"a","spec":{"desired":2}}, {"id":"b"}] }`, two, ""},
		{"[1001, 1002]", "1001 / 1002", ""},
		{
			`{"id":"a","from":"n1","spec":{"labels":{"v":1.10,"e":"","n":"m\u00fc \"]}"},"require":["zone!=a,b"],"prefer":[],"cooldown":"1d"}}`,
			`a cooldown="24h0m0s" labels={"e":"","n":"mü \"]}","v":"1.10"} prefer=[] require=["zone!=a,b"] from=n1`, "",
		},
		{
			`{"id":"a","size":"24gb","weight":1.500,"require":"zone=a disk=ssd","labels":"@{x=1; y=2}"}`,
			`a labels={"x":"1","y":"2"} require=["zone=a","disk=ssd"] size_bytes=24000000000 weight=1.5`, "",
		},

		{"id,desired\na,2\nb\n", two, ""},
		{" Copies \t Chain \n2,0\ta\n\tb\n", two, ""},
		{"sep=;\n\"Tenant ID\" ; \"DESIRED\"\n\"a\" ; \"2\"\nb;N/A\n", two, ""},
		{"#TYPE System.Management.Automation.PSCustomObject\n\"id\",\"spec.desired\"\n\"a\",\"2\"\n\"b\",\n", two, ""},
		{";;;\n;Tenants;;\n;;;\n;name;;desired\n;a;;2\n;;;\n;name;;desired\n;b;;\n", two, `line 2: "Tenants" is taken for a title`},
		{"| id | desired |\n|---|---|\n| a | 2 |\n| b | - |\n", two, ""},
		{"id desired\n-- -------\na        2\nb        -  \n", two, ""},
		{"#,id,desired\n1,a,2\n# c\n2,b,\n", two, ""},
		{"id,label:x\na,N/A\nb,null\nc,NA\nd,#1\n", `a / b / c labels={"x":"NA"} / d labels={"x":"#1"}`, ""},
		{",id,desired\n0,a,2.0\n1,b,\n", two, "first column has no name"},
		{"Notes,id,desired\n#7,a,2\n\"x,\ny\",b,\n", two, `column "Notes" is left out`},
		{"id,Owner name,desired\na,Ann,2\nb,Bob,\n", two, ""},
		{
			"id;weight;Size (GB);floor\na;1,5;1.500;80 %\nb;1,250;2 TB;\n",
			"a floor=0.8 size_bytes=1500000000000 weight=1.5 / b size_bytes=2000000000000 weight=1.25", "",
		},
		{"id,Acks\na,0\nb,2\nc,\n", "a acks=0 / b acks=2 / c", ""},
		{"id,size,weight\na,\"1,500 MB\",0.5\n", "a size_bytes=1500000000 weight=0.5", ""},
		{
			"id;Min ready;repair-delay;cooldown_min;Owned;Policy\na;1;00:05:00;90;WAHR;Lazy\n",
			`a cooldown="1h30m0s" min_ready=1 owned=true policy="lazy" repair_delay="5m0s"`, "",
		},
		{
			"id,labels,Label: Team,uses,uses.gpu\na,\"name=Acme, Inc; tier = gold\",web,\"cpu=0,5,memory=1Ki\",1\n",
			`a labels={"Team":"web","name":"Acme, Inc","tier":"gold"} uses={"cpu":0.5,"gpu":1,"memory":1024}`, "",
		},
		{
			"id,require,prefer,near\na,\"zone!=a,b; cores >= 8\n!spot\",\"[\"\"x=1\"\"]\",ssd;gpu\n",
			`a near=["ssd","gpu"] prefer=["x=1"] require=["zone!=a,b","cores >= 8","!spot"]`, "",
		},
	} {
		for _, text := range saved(test.text) {
			got, warnings, err := read(text, Options{Ignore: []string{"owner_name"}})
			if err != nil || got != test.want || !strings.Contains(warnings, test.warning) || test.warning == "" && warnings != "" {
				t.Errorf("%q:\n got %s, warnings %q, %v\nwant %s, warning %q", text, got, warnings, err, test.want, test.warning)
				break
			}
		}
	}
}

// A file that is named as a table may begin with any word for its ids.
func TestHeaderOfOneColumn(t *testing.T) {
	got, warnings, err := read("customer\nacme\ndb\n", Options{Name: "new.CSV"})
	if err != nil || got != "acme / db" || !strings.Contains(warnings, "customer is taken for a header") {
		t.Errorf("got %s, warnings %q, %v", got, warnings, err)
	}
}

// A list that is wrong or has two meanings is refused, with the line and the cause.
func TestRefusals(t *testing.T) {
	check := func(spec *api.Spec) error {
		if spec.Desired != nil && *spec.Desired > 9 {
			return errors.New("too many copies")
		}
		return nil
	}
	for text, want := range map[string]string{
		"a\r\nm\xfcller\r\n":                      "line 2 is not UTF-8",
		"a\rb\rm\xfcller\r":                       "line 3 is not UTF-8",
		"PK\x03\x04\x14\x00":                      "save the sheet as CSV",
		"a\nb c\nd\ne f\ng h":                     `line 2: chain id "b c"`,
		"a\nb c\nd\ne f\ng h\n":                   "(also invalid: line 4, 5)",
		strings.Repeat("?\n", 99):                 "(also invalid: line 2, 3, 4, 5, 6, …)",
		strings.Repeat("\n", limits.ListChains+1): "at most 4,000,000 lines",

		"a;2\n":                           "begin with a header",
		"1,23E+11\n":                      "line 1: id 1,23E+11 is a number that a spreadsheet has rounded",
		"id,desired\n1.23E+11,2\n":        "line 2: id 1.23E+11 is a number",
		"id,label:x\na,#N/A\n":            "line 2: label:x: #N/A is an error of a spreadsheet",
		"id,require\na,#REF!\n":           "#REF! is an error of a spreadsheet",
		"id,label:x\na,System.Object[]\n": "PowerShell has written",
		"id,desird\na,2\n":                `line 1: unknown column "desird"`,
		"id,name\na,A\n":                  "may both be the id",
		"id,copies,desired\n":             "the same setting",
		"id,desired\na,2\n,3\n":           "line 3: the id is missing",
		"id,desired\na,2\n#N/A,3\n":       "line 3: chain id",
		"id,desired\na,2\nTotal,2\n":      "row of sums",
		"id,desired\na,2\nb,12\n":         "line 3: too many copies",
		"id,desired\na,2.5\n":             `line 2: desired: "2.5" is not a whole number`,
		"id,cooldown\na,90\n":             "a unit is missing",
		"id;weight\na;1.500\n":            `"1.500" is ambiguous`,
		"id,size\na,\"1,500 GB\"\n":       "is ambiguous",
		"id,weight\na,1,5\n":              "column 3, which has no name",
		"id,weight,gap\na,1,1,\nb,2,\n":   "if 1,1 is one number",
		"id,,desired\na,x,2\n":            "column 2, which has no name",
		"id size\na 24 GB\n":              "3 values for 2 columns",
		"a,2\nid,desired\nb,2\n":          "line 1: this chain stands above the header",
		"id,labels\na,\"x=1\nb,\n":        "line 2: a quote is not closed",
		"id,labels\na,x=1;x=2\n":          "x: it is given twice",
		"id,labels\na,gold\n":             "is not KEY=VALUE",
		"id,require\na,System.Object[]\n": "ConvertTo-Json -Depth",
		"id,from\na,n 1\n":                "line 2: from: node id",
		"id,desired\na,1\nb,1\na,3\n":     "line 4: this line and line 2 disagree about chain a",

		"a\n" + `{"id":"a","spec":{"desired":3}}`:     "line 2: this line and line 1 disagree",
		"a\n" + `{"id":"c","spce":{}}`:                `line 2: unknown field "spce"`,
		`{"id":"a","desired":1,"spec":{"desired":2}}`: "a second time",
		`{"id":"a","spec":{"labels":{"k":null}}}`:     "labels: k: null is not possible",
		`{"id":"a","spec":{"labels":{"k":"\ud800"}}}`: "surrogate",
		`{"id":"a","spec":{"require":[["x"]]}}`:       "expected one value",
		`{"id":"a"} b`:                                "follows the chain",
		"[\n{\"id\":\"a\"},\n{\n\"id\" \"b\"}\n]":     "line 4: invalid JSON",
		"a\n{\"id\":\"b\"":                            "line 2: invalid JSON",
		"[\n\"a\",\n":                                 "line 1: the list that begins here has no ]",
		"a\n" + strings.Repeat("b", 1<<20+1):          "line 2: longer than 1048576 bytes",
		`{"id":"` + strings.Repeat("b", 1<<20) + `"}`: "line 1: longer than 1048576 bytes",
	} {
		if got, _, err := read(text, Options{Check: check}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %.60q, %v; want an error with %q", text, got, err, want)
		}
	}
}

// A file above the limit is refused before any of it is read.
func TestLargeFile(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "list"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(limits.ListBytes + 1); err != nil {
		t.Fatal(err)
	}
	_, err = Read(f, Options{})
	if at, _ := f.Seek(0, io.SeekCurrent); err == nil || !strings.Contains(err.Error(), "at most 256 MiB") || at != 0 {
		t.Errorf("got %v after %d bytes", err, at)
	}
}

// Batches stay within their size, also if the defaults make up most of it.
func TestBatchSize(t *testing.T) {
	var text strings.Builder
	for i := range 100 {
		fmt.Fprintf(&text, "c%d\n", i)
	}
	l, err := Read(strings.NewReader(text.String()), Options{Defaults: api.Spec{Labels: map[string]string{"k": strings.Repeat("<", 200)}}})
	if err != nil {
		t.Fatal(err)
	}
	const size = 10_000
	count := 0
	for batch := range l.Batches(1000, size) {
		if data, _ := json.Marshal(batch); len(data) > size+len("]") || len(data) < size/4 {
			t.Errorf("a batch has %d bytes", len(data))
		}
		count += len(batch)
	}
	if count != 100 {
		t.Errorf("got %d chains", count)
	}
}

// Every field of a spec can be a column.
func TestEverySettingHasAColumn(t *testing.T) {
	var fields map[string]any
	data, _ := json.Marshal(api.Spec{Owned: new(true), Uses: map[string]float64{}, Isolate: "zone"})
	if err := json.Unmarshal(data, &fields); err != nil {
		t.Fatal(err)
	}
	for key := range fields {
		if !slices.ContainsFunc([]string{"1", "1s", "a=1"}, func(cell string) bool {
			got, _, _ := read("id,"+key+"\na,"+cell, Options{})
			return strings.Contains(got, key+"=")
		}) {
			t.Errorf("column %s is not read", key)
		}
	}
}

// No text makes the reader panic, and a list that passes the check yields only valid entries.
func FuzzRead(f *testing.F) {
	for _, text := range []string{
		"a\n#b\n", "sep=;\nid;size (GB);labels\n\"a\";1,5;x=1|y=2\n", "x y\nid require\na !b", `[{"id":"a","spec":{"uses":{"c":1},"near":["x"]}},"b"]`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Read(strings.NewReader(text), Options{})
		if err != nil {
			return
		}
		for e := range l.source.entries {
			if e.err != nil || e.item.ID == "" {
				t.Fatalf("line %d: %q, %v", e.line, e.item.ID, e.err)
			}
		}
	})
}
