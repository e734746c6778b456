package scorefile

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// shops is a cluster with the chains shop-1 and n1. Its last table has a row for the chain gone. The chains left and 2
// were deleted.
type shops struct{}

func (shops) HasChain(texts []string) (bool, error) {
	return slices.Contains(texts, "shop-1") || slices.Contains(texts, "n1"), nil
}

func (shops) WasScored(texts []string) (bool, error) { return slices.Contains(texts, "gone"), nil }

func (shops) WasDeleted(texts []string) (bool, error) {
	return slices.Contains(texts, "left") || slices.Contains(texts, "2"), nil
}

// read returns the rows and warnings of a text in one line, or its error.
func read(text, nodeLabel string) string {
	file, err := Read(strings.NewReader(text), nodeLabel, shops{})
	if err != nil {
		return "error: " + err.Error()
	}
	var parts []string
	for _, row := range file.Rows {
		parts = append(parts, fmt.Sprint(row.Chain, " ", cmp.Or(row.Node, "zone:"+row.Zone), " ", row.Score))
	}
	for _, text := range file.Warnings {
		parts = append(parts, "warning: "+text)
	}
	return strings.Join(parts, ", ")
}

// vector returns an answer of Prometheus. Each series is given as its labels and its value.
func vector(series ...string) string {
	var items []string
	for i := 0; i < len(series); i += 2 {
		items = append(items, fmt.Sprintf(`{"metric":{%s},"value":[1767030000.5,%q]}`, series[i], series[i+1]))
	}
	return `{"status":"success","data":{"resultType":"vector","result":[` + strings.Join(items, ",") + `]}}`
}

// The same table gives the same rows, and no warning, in each format and however it was saved.
func TestFormats(t *testing.T) {
	const plain = "node,score\nn1,0.9\nn2,1\n"
	const rows = `[{"node":"n1","score":0.9},{"chain":"*","node":"n2","score":1}]`
	for _, text := range []string{
		plain,
		"\ufeffnode,score\r\nn1,0.9\r\nn2,1",
		"\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		"Node ID ; SCORE;;\n\nn1;0,9;;\n;;;\nn2;1,000;;\n;;;\n",
		"sep=;\nnode;score\nn1;90 %\nn2;100%\n",
		"score\tnode\n9E-01\tn1\n1.000\tn2\n",
		"# by cost\n\"node\",\"score\"\n\"n1\",\"0,9\"\nn2,1\n",
		",chain,node,zone,score\n0,,n1,,.9\n1,*,n2,,1\n",
		plain + plain,
		rows,
		"\ufeff\r\n" + rows,
		`{"rows":` + rows + `,"ttl":"5m"}`,
		`{"now":3,"tables":[{"source":"a","rows":` + rows + `,"warnings":[]}]}`,
		"{\"Node\":\"n1\",\"zone\":null,\"score\":\"0.9\"}\n{\"node\":\"n2\",\"score\":1}\n",
		vector(`"job":"j","node":"n1","zone":"a"`, "0.9", `"node":"n2"`, "1", `"node":"n2","instance":"b"`, "1"),
		vector(`"Node":"n1"`, "0.9", `"node":"n2","node_id":"7"`, "1"),
		`[{"metric":{"node":"n1"},"value":[1,"0.9"]},{"metric":{"node":"n2"},"value":[1,"1"]}]`,
	} {
		if got, want := read(text, ""), "* n1 0.9, * n2 1"; got != want {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
}

// Chains, zones and other labels are read, and whatever is left out is named.
func TestRows(t *testing.T) {
	for _, c := range []struct{ text, nodeLabel, want string }{
		{"chain,node,zone,score\n007,n1,,0\ntier = gold,,a,0.5\n", "", "007 n1 0, tier=gold zone:a 0.5"},
		{`[{"chain":17,"zone":"a","score":0}]`, "", "17 zone:a 0"},
		{vector(`"chain":"web","zone":"a"`, "1e-3"), "", "web zone:a 0.001"},
		{vector(`"instance":"n1:9100","job":"x"`, "1"), "instance", "* n1 1"},
		{vector(`"pod":"jobs:12"`, "1"), "pod", "* jobs:12 1"},
		{"host,score\nn1,1\n", "host", "* n1 1"},
		{"node,score\n", "", ""},
		{vector(), "", ""},
		{
			"Costs of May\nnode,score,note\nn1,1,new\n", "",
			"* n1 1, warning: line 1 is taken for a title; the header is line 2, " +
				`warning: column "note" is left out, so the rows count for all chains; if it names chains, call it chain`,
		},
		{
			vector(`"node":"n1"`, "NaN", `"node":"n2"`, "0"), "",
			`* n2 0, warning: series {node="n1"} is NaN, so it gives no row`,
		},
		{
			vector(`"instance":"n1:9100","zone":"a"`, "0"), "",
			"* zone:a 0, warning: series without the label node count for their whole zone; " +
				"--node-label names another label",
		},
		{
			`{"data":{"resultType":"vector","result":[]},"warnings":["cut"]}`, "",
			"warning: the answer may be partial; Prometheus warns: cut",
		},
		{
			`{"data":{"resultType":"vector","result":[]},"isPartial":true}`, "",
			"warning: the answer is partial, so nodes may be missing from the table",
		},
		{
			vector(``, "7", `"node":"n1"`, "1", `"instance":"db:9100","zone":"a"`, "0", `"zone":"b"`, "1"), "",
			"* n1 1, * zone:b 1, warning: 2 series are left out for lack of the label node, such as series {}",
		},
	} {
		if got := read(c.text, c.nodeLabel); got != c.want {
			t.Errorf("%q gives\n%s, want\n%s", c.text, got, c.want)
		}
	}
}

// Each name for the ids of a list of chains also names the chain of a score, in every format.
func TestNamesOfChains(t *testing.T) {
	for name, isSure := range map[string]bool{
		"chain": true, "Chain ID": true, "chain_name": true, "TENANT": true, "tenantId": true, "Shards": true,
		"id": false, "name": false, "customer": false, "db_name": false, "order_id": false,
	} {
		for _, text := range []string{
			"node," + name + ",score\nn1,shop-1,0\n",
			fmt.Sprintf(`{%q:"shop-1","node":"n1","score":0}`, name),
			vector(fmt.Sprintf(`%q:"shop-1","node":"n1","job":"j"`, name), "0"),
		} {
			rows, warning, _ := strings.Cut(read(text, ""), ", warning: ")
			if rows != "shop-1 n1 0" || strings.Contains(warning, "is taken for the chains") == isSure {
				t.Errorf("%q gives %s, and warns %q", text, rows, warning)
			}
		}
	}
}

// A column that does not name chains is left out, with a warning that says what follows.
func TestOtherColumns(t *testing.T) {
	const all = "is left out, so the rows count for all chains"
	for _, c := range []struct{ text, rows, warning string }{
		{"id,node,score\n1,n1,0\n2,n2,1\n", "* n1 0, * n2 1", all},
		{"name,node,score\nn1,n1,0\n", "* n1 0", all},
		{"node,score,user\nn1,0,ann\nn2,1,Jo Doe\n", "* n1 0, * n2 1", all},
		{"node,rack_id,score\nn1,r1,0\n", "* n1 0", all},
		{",node,score\nshop,n1,0\n", "* n1 0", all},
		{vector(`"app":"shop","node":"n1"`, "0"), "* n1 0", `label "app" ` + all},
		{vector(`"id":"/","node":"n1"`, "0"), "* n1 0", `label "id" ` + all},
		{"id,tenant,node,score\nx7,shop,n1,0\n", "shop n1 0", `column "id" is left out; "tenant" names the chains`},
		{"tenant,node,score,chain\nshop,n1,0,\n", "* n1 0", `column "tenant" is left out; "chain" names`},
	} {
		rows, warning, _ := strings.Cut(read(c.text, ""), ", warning: ")
		if rows != c.rows || !strings.Contains(warning, c.warning) {
			t.Errorf("%q gives %s, and warns %q", c.text, rows, warning)
		}
	}
}

// A column with an uncertain name counts only with evidence, in every format, and is named in a warning.
func TestEvidence(t *testing.T) {
	for _, c := range []struct{ first, second, node, rows string }{
		{"acme", "acme", "n2", "* n1 0, * n2 0"},
		{"acme", "acme", "n1", "* n1 0"},
		{"i-17", "i-18", "n2", "* n1 0, * n2 0"},
		{"new", "shop-1", "n2", "new n1 0, shop-1 n2 0"},
		{"shop-1", "no id!", "n2", "shop-1 n1 0, no id! n2 0"},
		{"1", "2", "n1", "1 n1 0, 2 n1 0"},
		{"", "new", "n1", "* n1 0, new n1 0"},
		{"*", "new", "n2", "* n1 0, new n2 0"},
		{"gone", "new", "n2", "gone n1 0, new n2 0"},
		{"new", "left", "n2", "new n1 0, left n2 0"},
	} {
		for _, name := range []string{"id", "name", "project_id", "account"} {
			for _, form := range []string{
				"node,score,NAME\nn1,0,%s\n%s,0,%s\n",
				`[{"node":"n1","score":0,"NAME":%q},{"node":%q,"score":0,"NAME":%q}]`,
				vector(`"node":"n1","NAME":%q`, "0", `"node":%q,"NAME":%q`, "0"),
			} {
				text := fmt.Sprintf(strings.ReplaceAll(form, "NAME", name), c.first, c.node, c.second)
				rows, warning, _ := strings.Cut(read(text, ""), ", warning: ")
				want := c.rows
				if name == "id" && c.first == c.second && c.node == "n2" && !strings.Contains(form, "metric") {
					want = "acme n1 0, acme n2 0" // two machines do not have the same id
				}
				if rows != want || !strings.Contains(warning, name) {
					t.Errorf("%q gives %s, and warns %q", text, rows, warning)
				}
			}
		}
	}
}

// A low score for a database that does not exist yet empties no node. The same word as a label may be on all series.
func TestPlannedChains(t *testing.T) {
	for text, want := range map[string]string{
		"database,node,score\nnew,n1,0\nnew,n2,1":      "new n1 0, new n2 1",
		`{"Customer ID":"acme","node":"n1","score":0}`: "acme n1 0",
		"customer,name,node,score\nacme,shop-1,n1,0":   "shop-1 n1 0",
		"database,node,score\nPostgreSQL 16,n1,0":      "* n1 0",
		"id,node,score\nnew,n1,0\nnew,n2,1":            "new n1 0, new n2 1",
		"id,node,score\ni-0a,n1,0\ni-0b,n2,1":          "* n1 0, * n2 1",
		"databases,node,score\n12,n1,0":                "* n1 0",
		"db,node,score\nn1,n1,0":                       "* n1 0",
		vector(`"node":"n1","customer":"acme"`, "0"):   "acme n1 0",
		vector(`"node":"n1","db":"db0"`, "0"):          "* n1 0",
	} {
		rows, warning, _ := strings.Cut(read(text, ""), ", warning: ")
		if rows != want || warning == "" {
			t.Errorf("%q gives %s, and warns %q; want %s", text, rows, warning, want)
		}
	}
}

// Comments on repeated rows are left out. Misspelt chains stay, so that the cluster refuses them.
func TestFreeText(t *testing.T) {
	for text, want := range map[string]string{
		"name,node,score\ncpu load,n1,1\nfree mem,n1,1":     "* n1 1",
		"name,node,score\nAcme Inc,n1,0\nBest Ltd,n1,0":     "Acme Inc n1 0, Best Ltd n1 0",
		"name,node,score\nnew,n1,0\nno id!,n1,0":            "new n1 0, no id! n1 0",
		"customer,node,score\nAcme Inc,n1,0\nBest Ltd,n1,0": "Acme Inc n1 0, Best Ltd n1 0",
	} {
		if rows, _, _ := strings.Cut(read(text, ""), ", warning: "); rows != want {
			t.Errorf("%q gives %s, want %s", text, rows, want)
		}
	}
}

// numbered is a cluster whose chains have numbers as ids.
type numbered struct{ shops }

func (numbered) HasChain([]string) (bool, error) { return true, nil }

// Row numbers are not taken for chains with numbers as ids, but other numbers are.
func TestRowNumbers(t *testing.T) {
	for text, want := range map[string]string{
		"id,node,score\n1,n1,0\n2,n2,1":       "*",
		"id,node,score\n1,n1,0\n2,n1,1":       "1",
		"id,node,score\n7,n1,0\n3,n2,1":       "7",
		"id,node,score\n1,n1,0\n1,n2,1":       "1",
		"customer,node,score\n1,n1,0\n2,n2,1": "1",
	} {
		file, err := Read(strings.NewReader(text), "", numbered{})
		if err != nil || file.Rows[0].Chain != want {
			t.Errorf("%q gives %+v, %v; want the chain %s first", text, file, err, want)
		}
	}
}

// Of several columns, the one with the best evidence names the chains.
func TestSeveralColumns(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"project_id,name,node,score\nacme,shop-1,n1,0", "shop-1 n1 0"},
		{"id,name,node,score\n1,shop-1,n1,0\n2,new,n1,1", "shop-1 n1 0, new n1 1"},
		{"project_id,name,node,score\nleft,shop-1,n1,0", "shop-1 n1 0"},
		{"id,id,node,score\n1,7,n1,0", "* n1 0"},
		{"tenant,shard,node,score\nacme,shop-1,n1,0", "shop-1 n1 0"},
		{"tenant,shard,node,score\na,,n1,0\n,b,n1,1", "a n1 0, b n1 1"},
		{"id,node,score,chain\n1,n1,0,a\nshop-1,n1,1", "a n1 0, * n1 1"},
		{vector(`"node":"n1","id":"1","chain":"a"`, "0", `"node":"n1","id":"2"`, "1"), "a n1 0, * n1 1"},
		{vector(`"node":"n1","user":"a"`, "0", `"node":"n1"`, "1"), "a n1 0, * n1 1"},
		{vector(`"node":"n1","name":"a"`, "0", `"name":"shop-1"`, "1"), "* n1 0"},
	} {
		if rows, _, _ := strings.Cut(read(c.text, ""), ", warning: "); rows != c.want {
			t.Errorf("%q gives %s, want %s", c.text, rows, c.want)
		}
	}
}

// Short rows below a wide header take no memory for the cells that they lack.
func TestWideHeader(t *testing.T) {
	text := "node,score" + strings.Repeat(",note,id,tenant", 1000) + strings.Repeat("\nn1,1", 10_000)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := read(text, "")
	runtime.ReadMemStats(&after)
	if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 32 || !strings.HasPrefix(got, "* n1 1") {
		t.Errorf("%d MiB for %.100s", used, got)
	}
}

// A bad file is refused with its cause, and with the line or series that has it.
func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		" \n":                                 "it is empty",
		"n1,0.9\n":                            `expected a header such as node,score, or JSON`,
		"<html>502 Bad Gateway</html>":        "expected a header",
		"node,score,Score\nn1,1,1\n":          "line 1: score is given twice",
		"node,score\nn1,1\n\nn2,1.5\n":        `line 4: node "n2": the score 1.5 is outside 0 to 1`,
		"zone,score\na,-0.1\n":                `line 2: zone "a": the score -0.1 is outside 0 to 1`,
		"node,score\nn1,NaN\n":                `line 2: node "n1": the score "NaN" is not a number`,
		"node,score\nn1,#DIV/0!\n":            `line 2: node "n1": the score "#DIV/0!" is not a number`,
		"node,score\nn1,\n":                   `line 2: node "n1": the score is missing`,
		"node,score,,\nn1,0,9,\n":             "line 2: 4 values for 2 columns",
		"node,score,note\nn1,0,9,\n":          "line 2: 4 values for 3 columns",
		"node,score\n,1\n":                    "line 2: the row names neither",
		"node,zone,score\nn1,a,1\n":           "line 2: the row names both",
		"chain,node,score\n,n1,1\n*,n1,0.5\n": "two scores for the same chains, 0.5 here and 1 in line 2",

		"[\n{\"node\":\"n1\",\"score\":1},\n{\"node\":\"n2\",\"score\":90}]": `line 3: node "n2": the score 90`,
		"{\"node\":\"n1\",\"score\":1}\n\n{\"node\":n2}":                     "line 3: invalid JSON",

		`[{"node":"n1","score":1}`:               "cut short",
		`[{"node":"n1","score":null}]`:           "the score is missing",
		`[{"node":["n1"],"score":1}]`:            "line 1: node: expected one value",
		`{"n1":0.9}`:                             "line 1: expected a row such as",
		`[1767030000,"1"]`:                       "line 1: expected a row such as",
		`{"rows":null}`:                          "expected a list of rows",
		`{"tables":[{},{}]}`:                     "it has 2 tables",
		`{"status":"error","error":"bad input"}`: "the query has failed: bad input",

		`{"data":{"resultType":"scalar","result":[1,"1"]}}`: "the result of the query is a scalar",
		`{"data":{"resultType":"matrix","result":[]}}`:      "the result of the query is a matrix",
		`[{"metric":{"node":"n1"},"values":[[1,"1"]]}]`:     `series {node="n1"} has no single value`,

		vector(`"job":"j"`, "1"):                         `series {job="j"} has no label node`,
		vector(`"__name__":"up","node":"n1"`, "2"):       `series up{node="n1"}: node "n1": the score 2 is outside`,
		vector(`"node":"n1"`, "-Inf"):                    "the score -Inf is outside 0 to 1; scale",
		vector(`"node":"n1"`, "1", `"node":"n1"`, "0.5"): "combine them, as in min by (node)",
	} {
		if got := read(text, ""); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%q gives %s, want an error with %s", text, got, want)
		}
	}
	if got := read(vector(`"host":"n1","zone":"a"`, "0"), "hots"); !strings.Contains(got, "has no label hots") {
		t.Errorf("a mistyped label gives %s, and must not score the zone", got)
	}
}

// A table may have as many rows as the cluster takes, and no more.
func TestRowsMax(t *testing.T) {
	var text strings.Builder
	text.WriteString("node,score\n")
	for i := range api.ScoreRowsMax {
		fmt.Fprintf(&text, "n%d,1\n", i)
	}
	if _, err := Read(strings.NewReader(text.String()), "", shops{}); err != nil {
		t.Error(err)
	}
	if got := read(text.String()+"last,1\n", ""); !strings.Contains(got, "line 10002: a table may have at most 10,000") {
		t.Errorf("one more row gives %.100s", got)
	}
}

// No text makes the reader panic, and each row that it returns has a place, one target and a valid score.
func FuzzRead(f *testing.F) {
	f.Add("sep=;\nchain;node;zone;score\nk=v;\"n1\";;0,5\n;;a;9%\n")
	f.Add(`{"tables":[{"rows":[{"chain":1,"node":"n1","score":0.5}]}]} {"zone":"a","score":"1"}`)
	f.Add(vector(`"node":"n1"`, "NaN", `"zone":"a","chain":"c"`, "1"))
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Read(strings.NewReader(text), "", shops{})
		if err != nil {
			return
		}
		for i, row := range file.Rows {
			valid := row.Score >= 0 && row.Score <= 1
			if !valid || (row.Node == "") == (row.Zone == "") || file.Places[i] == "" {
				t.Fatalf("%s: %+v", file.Places[i], row)
			}
		}
	})
}
