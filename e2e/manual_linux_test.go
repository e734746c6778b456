//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// The transcripts of each page of the manual print what the page shows. They run in order, in one shell and an
// empty directory, against a new `holdfast dev`.
//
// A transcript is a code block whose commands begin with "$ ". A `holdfast dev` in a transcript replaces the
// cluster, and a command that ends with & runs until the page ends. To kill a node, name the node in a comment:
// `kill -9 2557  # n2`. A page whose commands name examples/ finds that folder in its directory.
//
// Each command must print what the page shows, and a command that fails must be shown with its error. "…" stands
// for any text. Spacing, measured times, counters, ids, and the order of rows about nodes may differ. The test
// repeats a command that changes nothing until the output matches.
//
// A comment on the line before a code block changes what the test does with the block:
//   - <!-- file: NAME --> writes the block to the file NAME.
//   - <!-- run by: TestName --> leaves the block to another test.
//   - <!-- not run: REASON --> leaves the block out, for example because it needs root. The first transcript of
//     a page must run.
func TestManualRuns(t *testing.T) {
	t.Parallel()
	tests := testNames(t)
	var all sync.WaitGroup
	turns := make(chan struct{}, pagesAtOnce)
	for _, folder := range []string{"build", "operate", "concepts", "start"} {
		for _, file := range filesOf(t, "../docs/"+folder+"/*.md") {
			turns <- struct{}{}
			all.Go(func() {
				defer func() { <-turns }()
				t.Run(strings.TrimSuffix(filepath.Base(file), ".md"), func(t *testing.T) { runPage(t, file, tests) })
			})
		}
	}
	all.Wait()
}

// The five main pages also work when a reader follows them in the order of the index, with one `holdfast dev`.
func TestMainPagesInOrder(t *testing.T) {
	t.Parallel()
	index, err := os.ReadFile("../docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	links := regexp.MustCompile(`(?m)^\d\. \[.*?\]\((.*?)\)`).FindAllStringSubmatch(string(index), -1)
	if len(links) != 5 {
		t.Fatalf("the index numbers %d pages, want 5", len(links))
	}
	tests := testNames(t)
	// The reader also types the commands for this cluster that a page shows without a prompt or output.
	bareCommand := regexp.MustCompile(`(?m)^holdfast (config|chain|node|scores|plan) (.*\\\n)*.*`)
	pages := make([][]pageStep, len(links))
	for i, link := range links {
		text, err := os.ReadFile("../docs/" + link[1])
		if err != nil {
			t.Fatal(err)
		}
		pages[i], err = pageSteps(bareCommand.ReplaceAllString(string(text), "$$ $0 >/dev/null 2>&1"), tests)
		if err != nil {
			t.Fatalf("docs/%s:%v", link[1], err)
		}
	}
	sh := newPageShell(t, "", slices.Concat(pages...))
	for i, steps := range pages {
		sh.page = "docs/" + links[i][1]
		for _, step := range steps {
			sh.follow(step)
		}
		sh.checkJobs()
	}
}
