//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	pagesAtOnce = 4 // a page mostly waits for its cluster
	// pagePatience is how long a command may take to print what its page shows. The test does not measure speed.
	pagePatience = 40 * time.Second
	devPatience  = 3 * time.Minute // dev itself gives up earlier, and says why
)

func filesOf(t *testing.T, pattern string) []string {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

// testNames returns the names of all tests of the repository.
func testNames(t *testing.T) (names []string) {
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for depth := range 5 {
		files, _ := filepath.Glob("../" + strings.Repeat("*/", depth) + "*_test.go") // the pattern is valid
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range declaration.FindAllSubmatch(text, -1) {
				names = append(names, string(m[1]))
			}
		}
	}
	return names
}

func runPage(t *testing.T, file string, tests []string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	page := strings.TrimPrefix(file, "../")
	steps, err := pageSteps(string(text), tests)
	if err != nil {
		t.Fatalf("%s:%v", page, err)
	}
	if !slices.ContainsFunc(steps, func(s pageStep) bool { return s.command != "" }) {
		t.Skip("the page has no transcript for this test")
	}
	sh := newPageShell(t, page, steps)
	for _, step := range steps {
		began := time.Now()
		sh.follow(step)
		if took := time.Since(began); took > 5*time.Second {
			t.Logf("%s:%d has taken %v", page, step.line, took.Round(time.Second))
		}
	}
	sh.checkJobs()
}

// pageStep is a command of a transcript, or a file that a page has the reader write.
type pageStep struct {
	line    int
	command string
	file    string
	text    string // the output that the page shows, or the content of the file
}

// pageBlock is a code block, without the indentation that it has in a list.
type pageBlock struct {
	first          int // the number of its first line
	lines          []string
	mark, argument string // of the comment before it
}

var (
	blockMark     = regexp.MustCompile(`^\s*<!-- (file|not run|run by): (\S.*?) -->$`)
	continuedLine = regexp.MustCompile(`(\\|\||&&)$`)
	hereDocument  = regexp.MustCompile(`[^<]<<-? ?['"]?(\w+)`)
)

func pageBlocks(text string) (blocks []pageBlock) {
	var block pageBlock
	indent := ""
	for i, line := range strings.Split(text, "\n") {
		before, _, found := strings.Cut(line, "```")
		fence := found && strings.TrimSpace(before) == ""
		switch {
		case fence && block.first == 0:
			block.first = i + 2
			indent = before
		case fence:
			blocks = append(blocks, block)
			block = pageBlock{}
		case block.first > 0:
			block.lines = append(block.lines, strings.TrimPrefix(line, indent))
		case blockMark.MatchString(line):
			m := blockMark.FindStringSubmatch(line)
			block = pageBlock{mark: m[1], argument: m[2]}
		case line != "":
			block = pageBlock{}
		}
	}
	return blocks
}

// pageSteps returns what the test does for a page. An error begins with the number of a line.
func pageSteps(text string, tests []string) (steps []pageStep, err error) {
	first := true
	for _, block := range pageBlocks(text) {
		commands := block.commands()
		switch block.mark {
		case "file":
			content := strings.Join(block.lines, "\n") + "\n"
			steps = append(steps, pageStep{line: block.first, file: block.argument, text: content})
			continue
		case "run by":
			if name := regexp.MustCompile(`^\w*`).FindString(block.argument); !slices.Contains(tests, name) {
				return nil, fmt.Errorf("%d: there is no test %s", block.first, block.argument)
			}
		case "not run":
			if first && len(commands) > 0 {
				return nil, fmt.Errorf("%d: a test must run the first transcript of a page", block.first)
			}
		default:
			steps = append(steps, commands...)
		}
		first = first && len(commands) == 0
	}
	for _, step := range steps {
		if why := outOfBounds(step); why != "" {
			return nil, fmt.Errorf("%d: $ %s\nthe test does not run this: %s", step.line, cmp.Or(step.command, step.file), why)
		}
	}
	return steps, nil
}

// commands returns the commands behind the prompts of a block.
func (b pageBlock) commands() (steps []pageStep) {
	for i, line := range b.lines {
		last := len(steps) - 1
		command, prompted := strings.CutPrefix(line, "$ ")
		switch {
		case last >= 0 && unfinished(steps[last].command):
			steps[last].command += "\n" + line
		case prompted:
			steps = append(steps, pageStep{line: b.first + i, command: command})
		case last >= 0:
			steps[last].text += line + "\n"
		}
	}
	return steps
}

var quotedOrComment = regexp.MustCompile(`\\.|'[^']*'|"(?:[^"\\]|\\(?s:.))*"|\s#.*`)

// unfinished reports whether a shell would ask for another line of a command.
func unfinished(command string) bool {
	if m := hereDocument.FindStringSubmatch(command); m != nil {
		return !slices.Contains(strings.Split(command, "\n"), m[1])
	}
	bare := quotedOrComment.ReplaceAllString(command, "_")
	count := func(pattern string) int { return len(regexp.MustCompile(pattern).FindAllString(bare, -1)) }
	return continuedLine.MatchString(bare) || strings.ContainsAny(bare, `'"`) ||
		count(`[;\n]\s*do\b`) > count(`[;&\n]\s*done\b`) || count(`\(`) > count(`\)`)
}

// outOfBounds says why a step could affect more than the test's directory and processes; "" = it cannot.
// It catches a block whose mark was forgotten, and is no sandbox.
func outOfBounds(step pageStep) string {
	if step.file != "" && !filepath.IsLocal(step.file) {
		return "the file is outside the page's directory"
	}
	for _, rule := range []struct{ pattern, why string }{
		{`(^|[\s;|&(])(sudo|systemctl|apt|apt-get|ssh|scp|kubectl|docker|pkill|killall)\s`, "it acts on the machine"},
		{`(^|[\s='">])/(etc|var|usr|srv|opt|mnt|home|run|tmp)/`, "it names a path outside the page's directory"},
		{`\b(10|172|192)(\.\d+){3}\b|://[\w.-]+\.(com|org|net|io|internal)\b`, "it names another machine"},
	} {
		if found := regexp.MustCompile(rule.pattern).FindString(step.command); found != "" {
			return fmt.Sprintf("%s (%s)", rule.why, strings.TrimSpace(found))
		}
	}
	startsNode := regexp.MustCompile(`^holdfast agent\s`).MatchString(step.command)
	if startsNode && !regexp.MustCompile(`--(listen|config|help|check)`).MatchString(step.command) {
		return "without --listen and --http, the node would take the ports of n1"
	}
	return ""
}

var (
	readingCommand = regexp.MustCompile(`^(\w+=\S*\s*)*(\S*holdfast (` +
		`status|nodes|moves|history|decisions|audit|events|top|plan|version|content get|raft peers|` +
		`\w+ (list|show|explain|owner|versions|deleted|lookup|can-stop|orphans|verify|inspect)|(?s:.*)--dry-run)|` +
		`curl|cat|ls|head|tail|grep|jq|cmp|diff|wc|sort|uniq|cut|tr|awk|sed|echo|printf|test|sha256sum|` +
		`(?i:redis-cli .* (get|ping|role|info)|psql .*\b(select|table|show))|$)(\W|$)`)
	changingWords = regexp.MustCompile(`>>|plan apply|--(purge|erase|delete|keep)\b|\bsed -i|` +
		`\bcurl\b[^|]* (-\w*[XdT]|--(data|json|upload-file|request))\b|\b(?i:insert|update|create)\s`)
)

// changesNothing reports whether a command only reads, so that the test may repeat it.
func changesNothing(command string) bool {
	command = strings.ReplaceAll(command, "\\\n", "")
	// Only the shell's own separators count, and not those in a quoted argument.
	bare := quotedOrComment.ReplaceAllStringFunc(command, func(quoted string) string {
		return regexp.MustCompile(`[|;&\n]`).ReplaceAllString(quoted, " ")
	})
	outer := regexp.MustCompile(`\$\(([^()]*)\)`)
	parts := regexp.MustCompile(`[|;\n]|&&`).Split(outer.ReplaceAllString(bare, "_"), -1)
	for _, m := range outer.FindAllStringSubmatch(bare, -1) {
		parts = append(parts, m[1])
	}
	for _, part := range parts {
		if !readingCommand.MatchString(strings.TrimSpace(part)) {
			return false
		}
	}
	return !changingWords.MatchString(command)
}

// A page cannot escape the test by a wrong mark, and a forgotten mark does not let it act on the machine.
func TestPageMarks(t *testing.T) {
	const block = "```\n$ sudo true\n```\n"
	for page, want := range map[string]string{
		block:                                 "2: $ sudo true",
		"<!-- not run: root -->\n" + block:    "must run the first transcript",
		"<!-- run by: TestNone -->\n" + block: "there is no test TestNone",
		"<!-- file: ../a -->\n" + block:       "outside the page's directory",
	} {
		if _, err := pageSteps(page, []string{"TestRecipes"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", page, err, want)
		}
	}
}

// Only a command that reads is repeated.
func TestChangesNothing(t *testing.T) {
	for command, want := range map[string]bool{
		"holdfast chain list -o json | jq '.chains | length'":       true,
		`redis-cli -u "redis://$(holdfast chain owner a)" get key`:  true,
		`redis-cli -u "redis://$(holdfast chain owner a)" incr key`: false,
		"echo a | holdfast chain create --file -":                   false,
		"holdfast plan apply 5c1e --drain n3":                       false,
		"curl -X PUT localhost:7401/v1/chains/a":                    false,
	} {
		if got := changesNothing(command); got != want {
			t.Errorf("%s: got %v, want %v", command, got, want)
		}
	}
}
