package loadfile

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// read reads a file for the chains c1 and c2, and returns the trace or the error as text.
func read(text string, every time.Duration) string {
	t, err := Read(strings.NewReader(text), []placement.ChainID{"c1", "c2"}, every)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(t.Chains, t.Loads, t.Times)
}

// Every layout and spelling of the same loads gives the same trace.
func TestLayouts(t *testing.T) {
	const want = "[c1 c2] [[1 4] [2.5 NaN] [3 6]] [0s 1m0s 2m0s 3m0s]"
	for _, text := range []string{
		"1,2.5,3\n4,,6",
		"1,2.5,3,\n4,,6,\n,,,\n",
		"c1,1,2.5,3\nc2,4,,6",
		"{tenant=a shard=0},1,2.5,3\n{tenant=a shard=1},4,,6",
		"{tenant=a shard=0},1,2.5,3\n{tenant=b shard=0},4,,6",
		"acme,1,2.5,3\nglobex,4,,6",
		"t0,t1,t2\n1,2.5,3\n4,,6",
		"id,0,1,2\n17,1,2.5,3\n18,4,,6",
		",0,60,120\nc1,1,2.5,3\nc2,4,,6",
		"step,c1,c2\n1,1,4\n2,2.5,\n3,3,6",
		"\ufeffsep=;\r\n# a comment\r\nLoads of Monday;;\r\n1;2,5;3\r\n4;;6\r\n",
		"1,2.5,3\n4,NULL,6",
		"step,chain,load\n2,c1,2.5\n1,c1,1\n3,c1,3\n1,c2,4\n3,c2,6",
		"1\t2.5\t3\r4\t\t6\r",
	} {
		if got := read(text, time.Minute); got != want {
			t.Errorf("%q: %s", text, got)
		}
	}
	for _, text := range []string{
		"tenant,00:00,00:01,00:02\nc1,1,2.5,3\nc2,4,,6",
		"Time,c1,c2\n2026-01-01 23:59:00,1,4\n2026-01-02 00:00:00,2.5,\n2026-01-02T01:01:00+01:00,3,6",
		"when,\"{job=\"\"a;b\"\"}\",b\n0s,1,4\n1m,2.5,\n2m,3,6",
		"timestamp,a,b\n1767225600,1,4\n1767225660,2.5,\n1767225720,3,6",
		"time,c1,c2\n0s,1,4\n1m,2.5,NaN\n2m,3,6",
		"time,chain,load\n0s,c1,1\n0s,c2,4\n1m,c1,2.5\n1m,c2,null\n2m,c1,3\n2m,c2,6\n2m,c2,6",
		"c1,Time,c2\n1,0s,4\n2.5,1m,undefined\n3,2m,6",
		"0s,c1,1\n0s,c2,4\n1m,c1,2.5\n2m,c1,3\n2m,c2,6",
		"Value;Metric;at\n3;c1;10:02\n6;c2;10:02\n2,5;c1;10:01\n1;c1;10:00\n4;c2;10:00",
		"id,Tenant ID,host,rps,bucket\n1,a,h,1,0s\n2,a,h,2.5,1m\n3,a,h,3,2m\n4,b,h,4,0s\n5,b,h,6,2m",
		"shard,epoch,cpu\nc1,1767225600.9,1\nc2,1767225600.1,4\nc1,1767225660,2.5\nc1,1767225720,3\nc2,1767225720,6",
		"ts | chain | avg\n--+--+--\n 0s | c1 | 1\n 0s | c2 | 4\n 1m | c1 | 2.5\n 2m | c1 | 3\n 2m | c2 | 6\n(5 rows)\n",
		",c1,c2\n1767225600000,1,4\n1767225660000,2.5,\n1767225720000,3,6",
	} {
		for _, every := range []time.Duration{0, time.Minute} {
			if got := read(text, every); got != want {
				t.Errorf("%q, every %v: %s", text, every, got)
			}
		}
	}
}

// Names decide over the order, may leave chains out, and times may be uneven.
func TestNamesAndGaps(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"time,c2,c1\n10:00,1,2\n10:01,3,4\n10:11,5,6", "[c2 c1] [[1 2] [3 4] [5 6]] [0s 1m0s 11m0s 21m0s]"},
		{"id,0s,5s\nc2,1,2", "[c2] [[1] [2]] [0s 5s 10s]"},
	} {
		if got := read(c.text, 0); got != c.want {
			t.Errorf("%q: %s, want %s", c.text, got, c.want)
		}
	}
}

// The id in a legend decides over the order, in every layout.
func TestLegends(t *testing.T) {
	for _, form := range []string{
		`{chain="ID"}`, `rate{job="c1", TenantId="ID"}`, `{app='ID'}`, `load {shard: ID}`, `chain=ID`, `ID - requests`,
		`Value (ID)`, `app.ID.load`, `load_ID`,
		`{tenant="acme",shard="ID"}`, `{shard="0",tenant="ID"}`, `{tenant="ID",shard="0"}`, `{tenant="c1",shard="ID"}`,
		`{tenant="of-ID",shard="ID"}`, `{tenant="acme",db="ID"}`, `ID {tenant="acme"}`,
	} {
		quoted := `"` + strings.ReplaceAll(form, `"`, `""`) + `"`
		c1, c2 := strings.ReplaceAll(quoted, "ID", "c1"), strings.ReplaceAll(quoted, "ID", "c2")
		for _, layout := range []string{"Time,%s,%s\n0s,2,1", "%s,2\n%s,1", "Time,Metric,Value\n0s,%s,2\n0s,%s,1"} {
			text := fmt.Sprintf(layout, c2, c1)
			if got := read(text, time.Minute); got != "[c2 c1] [[2 1]] [0s 1m0s]" {
				t.Errorf("%q: %s", text, got)
			}
		}
	}
}

// Samples at different times take little more memory than their trace, which has 8 MB here.
func TestSparseSamples(t *testing.T) {
	var chains []placement.ChainID
	text := "time,chain,load\n"
	for i := range 1000 {
		chains = append(chains, placement.ChainID(fmt.Sprint("c", i)))
		text += fmt.Sprintf("%ds,c%[1]d,1\n", i)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Read(strings.NewReader(text), chains, 0)
	runtime.ReadMemStats(&after)
	if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 24 || err != nil {
		t.Errorf("%d MiB, %v", used, err)
	}
}

// Loads that the rounding spoils are counted. Zero, gaps and loads that survive it are not.
func TestTinyLoads(t *testing.T) {
	trace, err := Read(strings.NewReader("0.0001,0.0014,0,NaN,0.001,0.1234"), []placement.ChainID{"c1"}, time.Minute)
	if err != nil || trace.Tiny != 2 || trace.TinyMax != 0.0014 {
		t.Errorf("%+v, %v", trace, err)
	}
}

// A wrong or ambiguous file is refused with the place of the mistake.
func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		text  string
		every time.Duration
		want  string
	}{
		{"# nothing\n", time.Minute, "no loads"},
		{"time,c1,c2\n", time.Minute, "no loads"},
		{"time,c1\n0s,NaN\n1m,null", 0, "no loads"},
		{"c1\nc2\n", time.Minute, "no loads"},
		{"1,2\n3,4", 0, "give the length of a step"},
		{"1,2\n3,4", lengthMax, "more than ten years"},
		{"Inf,2\nInf,4", time.Minute, `row 1, column 1: "Inf" is not a number`},
		{"time,chain,load\n0s,c1,1\n0s,c1,2", 0, `row 3, column 3: chain "c1" has another load for this time in row 2`},
		{"time,chain,cpu,rps\n0s,c1,1,2", 0, "row 2, column 3: this or another column may have the loads"},
		{"time,chain,load\n0s,c1,1\nsoon,c1,2", 0, `row 3, column 1: "soon" is neither a time`},
		{"time,{chain=c2},{chain=c3}\n0s,1,2", time.Minute, `row 1, column 3: unknown chain "c3"`},
		{"time,{tenant=a shard=c2},{tenant=a shard=c3}\n0s,1,2", time.Minute, `unknown chain "c3"`},
		{"time,{shard=c2 tenant=a},{shard=c3 tenant=a}\n0s,1,2", time.Minute, `unknown chain "c3"`},
		{"time,{tenant=c1 shard=0},{tenant=c1 shard=1}\n0s,1,2", time.Minute, `chain "c1" is also in`},
		{"time,C2 load,C1 load\n0s,1,2", time.Minute, "letter case counts"},
		{"1,2\n#N/A,4", time.Minute, `row 2, column 1: "#N/A" is not a number`},
		{"1,2\n\n3,-4", time.Minute, "row 3, column 2: the load -4 is not within 0.."},
		{"1,2\n3,1e13", time.Minute, "row 2, column 2: the load 1e13 is not within 0.."},
		{"1;1.500\n3;4", time.Minute, `row 1, column 2: "1.500" is ambiguous`},
		{"1,2,3\n4,5", time.Minute, "row 2, column 2: the row ends here, but row 1 has 3 cells"},
		{"1,2\n4,5,6", time.Minute, "row 2, column 3: the row ends here, but row 1 has 2 cells"},
		{"1,\"2\n3,4", time.Minute, "row 1: a quote is not closed"},
		{"1,2\n3,4\n5,6", time.Minute, "row 3, column 1: the file has loads for 3 chains, but the scenario has 2"},
		{"c1,1\nc3,2", time.Minute, `row 2, column 1: unknown chain "c3"`},
		{"c1,1\n,2", time.Minute, "row 2, column 1: the name of the chain is missing"},
		{"time,c1,c1\n0s,1,2", time.Minute, `row 1, column 3: chain "c1" is also in row 1, column 2`},
		{"c1,c2\n1,2\n2,3", time.Minute, "row 1, column 1: with a row for each time, begin with a header"},
		{"10:00,1,2\n10:01,3,4", time.Minute, "row 1, column 1: with a row for each time, begin with a header"},
		{"time,c1\n10:00,1", 0, "row 2, column 1: this is the only time"},
		{"time,c1\n10:05,1\n10:00,2", 0, "row 3, column 1: 10:00 is not at least 1s after 10:05"},
		{"time,c1\n10:00,1\n10:05,2", time.Minute, "row 3, column 1: 10:05 is 5m after the time before it"},
		{"time,c1\n0,1\n300,2", time.Minute, "row 3, column 1: 300 is not one step of 1m after 0"},
		{"time,c1\n1990-01-01,1\n2026-01-01,2", 0, "row 3, column 1: the steps take more than ten years"},
		{"when,a,b\n01/02/2026,1,2\n01/03/2026,3,4", time.Minute, `row 2, column 1: "01/02/2026" is ambiguous`},
		{"C2,1\nC1,2", time.Minute, `row 1, column 1: unknown chain "C2"; letter case counts, so write c2`},
	} {
		if got := read(c.text, c.every); !strings.Contains(got, c.want) {
			t.Errorf("%q: %s, want %s", c.text, got, c.want)
		}
	}
}

// Ids that are numbers count only below a header, because they may as well be loads.
func TestNumbersAsIDs(t *testing.T) {
	chains := []placement.ChainID{"7", "8"}
	if _, err := Read(strings.NewReader("8,1\n7,2"), chains, time.Minute); err == nil {
		t.Error("a file without a header is accepted")
	}
	for _, text := range []string{
		"id,0\n8,1\n7,2", "time,8,7\n0s,1,2",
		"time,{id=8},{id=7}\n0s,1,2", "load,id,time\n1,8,0s\n2,7,0s",
	} {
		trace, err := Read(strings.NewReader(text), chains, time.Minute)
		if err != nil || fmt.Sprint(trace.Chains, trace.Loads) != "[8 7] [[1 2]]" {
			t.Errorf("%q: %v, %v", text, trace, err)
		}
	}
}
