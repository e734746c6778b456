package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every command and flag that a page of the manual names must exist.
func TestManualNamesRealCommands(t *testing.T) {
	// A command is a code span, or a line of a code block, with its continuation lines.
	command := regexp.MustCompile("`holdfast\\s([^`]+)`|(?m)^ *(?:\\$ )?holdfast ((?:.*\\\\\n)*.*)")
	end := regexp.MustCompile(`\s(\||&&|--|#|>>?)\s`)
	word, flag := regexp.MustCompile(`^[a-z-]+$`), regexp.MustCompile(`\s--([a-z-]+)`)
	root, seen := new(program).rootCommand(), 0
	for page, text := range readManual(t, "*.md", "docs/*.md", "docs/*/*.md") {
		if page == "docs/reference/commands.md" {
			continue // generated from the commands
		}
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			line := " " + end.Split(m[1]+m[2], 2)[0]
			cmd, rest, _ := root.Find(strings.Fields(line))
			if cmd.HasSubCommands() && len(rest) > 0 && rest[0][0] != '-' && word.MatchString(rest[0]) {
				t.Errorf("%s: holdfast%s: %s has no command %s", page, line, cmd.CommandPath(), rest[0])
			}
			for _, f := range flag.FindAllStringSubmatch(line, -1) {
				if f[1] != "help" && cmd.Flag(f[1]) == nil {
					t.Errorf("%s: holdfast%s: %s has no flag --%s", page, line, cmd.CommandPath(), f[1])
				}
			}
			seen++
		}
	}
	if seen < 100 {
		t.Errorf("found only %d commands in the manual", seen)
	}
}

// No page may install the module, which is not published.
func TestManualInstallsFromClone(t *testing.T) {
	for page, text := range readManual(t, "*.md", "docs/*.md", "docs/*/*.md") {
		if strings.Contains(text, "@latest") {
			t.Errorf("%s uses @latest: give a command that works in a clone", page)
		}
	}
}

// readManual returns the pages that match the patterns, by their paths in the repository.
func readManual(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	const top = "../../"
	pages := map[string]string{}
	for _, pattern := range patterns {
		files, err := filepath.Glob(top + pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			pages[strings.TrimPrefix(filepath.ToSlash(file), top)] = string(text)
		}
	}
	return pages
}
