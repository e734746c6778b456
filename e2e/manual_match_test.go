//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// shownOutput is the output of a command as a page shows it. Its words must be those of the real output.
// Spaces and line breaks may differ, because they depend on the width of values. … stands for anything.
type shownOutput struct {
	whole *regexp.Regexp
	lines []shownLine
}

type shownLine struct {
	text    string
	pattern string
}

const (
	anyDuration = `(?:\d+(?:\.\d+)?(?:ms|µs|[dhms]))+`
	anyNumber   = `\d+(?:[.,/]\d+)*`
	anyNode     = `[nm]\d+`
)

var nodeName = regexp.MustCompile(`\b` + anyNode + `\b`)

// variable is a part of an output that differs from run to run.
type variable struct {
	shown *regexp.Regexp // its group is the part
	real  string         // what may stand in its place
}

func varies(before, part, after string) variable {
	return variable{regexp.MustCompile(before + "(" + part + ")" + after), part}
}

var (
	variables = []variable{
		varies(`\b`, `\d{4}-?\d\d-?\d\d[T ]\d\d:?\d\d:?\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d| UTC)?`, ``),
		varies(`\b`, `\d\d:\d\d:\d\d(?:\.\d+)?`, `\b`),
		varies(`\b`, `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{12,}`, `\b`),
		varies(`/tmp/(?:holdfast-dev-|tmp\.)`, `\w+`, ``),
		varies(`\b`, anyNode, `\b`),
		varies(`(?:127\.0\.0\.\d+|localhost):`, `74\d\d`, `\b`), // an address stands for its node
		{regexp.MustCompile(`127\.0\.0\.\d+:(\d{5})\b`), `\d+`}, // the system has chosen the port
		varies(`\b[a-z][\w-]*:`, `\d{1,3}`, `\b`),               // the id of a worker
		varies(`\b(?i:token|generation|revision|index|term|entry|session|pid|process|position|last_rebalance)[ =]+`,
			anyNumber, `\b`),
		varies(`"(?:\w+_)?(?:token|generation|revision|index|term|session|seq|ms|at|time|since|rebalance)": ?`, `\d+`, ``),
		varies(`\b`, anyDuration, ` (?:ago|left|have passed)\b`),
		varies(`\b(?:in|within|another) `, anyDuration, `\b`),
	}
	// A time with seconds was measured, unless it is the value of a setting.
	measuredTime = variable{regexp.MustCompile(`\b((?:\d+[hm])*\d+(?:\.\d+)?(?:ms|µs|s))\b`), anyDuration}
	showsSetting = regexp.MustCompile(`^\s*([a-z]+_[a-z_]+|timeout|cooldown|heartbeat)\s+` + anyDuration + `(\s\s|$)`)
	// The output of these commands has no measured time.
	timelessCommand = regexp.MustCompile(`holdfast (config|sim) |--help`)
	// Any chain of a pool may go to any worker.
	slotNumber = varies(`\b[a-z]+-`, `\d+`, `\b`)
	ofWorker   = regexp.MustCompile(`\b[a-z][\w-]*:\d{1,3}\b|\btoken \d`)

	tableHead      = regexp.MustCompile(`^\s*[A-Z][A-Z /,]*  [A-Z][A-Z /,]*$`)
	tableCell      = regexp.MustCompile(`\S+(?: \S+)*`)
	variableColumn = regexp.MustCompile(`^(PID|TOKEN|INDEX|TERM|SEQ|POSITION|LAG|FOR|SINCE|AGE|TIME|FREE|DISK|MOVE|ID)$`)
)

func newShownOutput(step pageStep) shownOutput {
	var out shownOutput
	var head, unordered []string
	whole := `^\s*`
	// Rows about nodes and workers may come in any order, because any node may play any part.
	flush := func() {
		if len(unordered) > 0 {
			whole += fmt.Sprintf(`(?:(?:%s)\s*){%d}`, strings.Join(unordered, "|"), len(unordered))
		}
		unordered = nil
	}
	for line := range strings.SplitSeq(step.text, "\n") {
		switch text := strings.TrimSpace(line); text {
		case "":
			head = nil
		case "…":
			flush()
			whole += `(?s:.*)`
		default:
			pattern := linePattern(text, head, timelessCommand.MatchString(step.command))
			out.lines = append(out.lines, shownLine{text, pattern})
			if tableHead.MatchString(text) {
				head = tableCell.FindAllString(text, -1)
			}
			if nodeName.MatchString(text) || ofWorker.MatchString(text) {
				unordered = append(unordered, pattern)
				continue
			}
			flush()
			whole += pattern + `\s*`
		}
	}
	flush()
	out.whole = regexp.MustCompile(whole + "$")
	return out
}

// linePattern returns the regular expression for a line, which may be a row below the given head of a table.
func linePattern(line string, head []string, timeless bool) string {
	// Until the rest of the line is quoted, a character for private use stands for each variable part.
	var replacements []string
	standIn := func(pattern string) string {
		char := string(rune(0xE000 + len(replacements)))
		replacements = append(replacements, char, "(?:"+pattern+")")
		return char
	}
	rules := slices.Clone(variables)
	if !timeless && !showsSetting.MatchString(line) {
		rules = append(rules, measuredTime)
	}
	if ofWorker.MatchString(line) {
		rules = append(rules, slotNumber)
	}
	if cells := tableCell.FindAllString(line, -1); len(cells) == len(head) {
		for i, cell := range cells {
			if variableColumn.MatchString(head[i]) && cell[0] >= '0' && cell[0] <= '9' {
				cells[i] = standIn(`\d\S*(?: \S+)*`)
			}
		}
		line = strings.Join(cells, "  ")
	}
	for _, v := range rules {
		for _, at := range slices.Backward(v.shown.FindAllStringSubmatchIndex(line, -1)) {
			line = line[:at[2]] + standIn(v.real) + line[at[3]:]
		}
	}
	pattern := strings.Join(strings.Fields(regexp.QuoteMeta(line)), `\s+`)
	pattern = strings.NewReplacer(`\s+…\s+`, `\s(?s:.*)`, `\s+…`, `.*`, "…", `.*`).Replace(pattern)
	pattern = strings.NewReplacer(replacements...).Replace(pattern)
	if regexp.MustCompile(`\w$`).MatchString(line) {
		pattern += `\b` // or else 1 would match 10 before a line with …
	}
	return pattern
}

// waitingLine matches the progress that a command prints only if it has to wait for long.
var waitingLine = regexp.MustCompile(`(?m)^waiting: .*\n`)

func (s shownOutput) matches(got string) bool {
	got = waitingLine.ReplaceAllString(got, "")
	return s.whole.MatchString(got) && s.firstMissing(got) == ""
}

// firstMissing names the first line that is nowhere in an output; "" = there is none.
func (s shownOutput) firstMissing(got string) string {
	for _, line := range s.lines {
		if !regexp.MustCompile(line.pattern).MatchString(got) {
			return fmt.Sprintf(": it lacks %q", line.text)
		}
	}
	return ""
}

// What differs from run to run matches, and a changed word, count or default does not.
func TestShownOutput(t *testing.T) {
	for _, c := range []struct {
		shown, got string
		want       bool
	}{
		{"leader  n1 at 127.0.0.1:7401", "leader n3 at 127.0.0.1:7405", true},
		{"4m52s left (last_rebalance 12.906)", "5m left (last_rebalance 9.1)", true},
		{"n1  2 copies\nn2  1 copy", "n1  1 copy\nn2  2 copies", true},
		{"n1  2 copies\nn2  1 copy", "n1  2 copies\nn2  2 copies", false},
		{"jobs-2 is mine, with token 31", "jobs-0 is mine, with token 8", true},
		{"CHAIN  TOKEN  COPIES\na  52  3", "CHAIN  TOKEN  COPIES\na  7  3", true},
		{"CHAIN  TOKEN  COPIES\na  52  3", "CHAIN  TOKEN  COPIES\na  52  2", false},
		{"…\nnodes  3 alive\n…", "cluster a\nnodes 3 alive\nvoters", true},
		{"it is done", "waiting: it is busy\nit is done", true},
		{"it is done", "waiting: it is busy\n", false},
		{"…\nmoves  1\n…", "moves 10\n", false},
		{"has 3 rows, for 10m", "has 3 rows, for 5m", false},
		{"timeout  10s", "timeout  15s", false},
		{"created chain a", "created pool a", false},
		{"created chain a", "created chain a\nwarning", false},
		{"", "created chain a", false},
	} {
		if got := newShownOutput(pageStep{text: c.shown}).matches(c.got + "\n"); got != c.want {
			t.Errorf("%q matches %q: got %v, want %v", c.shown, c.got, got, c.want)
		}
	}
}
