package tidy

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const benchmarksPage = "docs/internals/benchmarks.md"

var (
	markdownLink = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s]+)\)`)
	// itemLabel matches the link with which an item begins, as in "- [Workers](page.md#workers): ".
	itemLabel = regexp.MustCompile(`^- \[[^\]]*\]\([^)\s]+\): `)
	numeral   = regexp.MustCompile(`\d+([.,]\d+)*`)
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?\n *```")
	// measurement matches the words with which a text reports a measurement. A bare number is not
	// enough, because defaults and limits are numbers too.
	measurement = regexp.MustCompile(`(?i)\b(on|with) (two|2) (cores|processors)\b|\b(two|2) cores carry\b` +
		`|\bmedian (of|is|was) \d|\(median\)|\d µs|\d % of a core|\bin (one|three|five|\d+) runs?\b` +
		`|\d times (faster|slower|as fast)\b`)
)

// Each figure in the README's Limits and Figures must stand in the section that it links to. A measured
// figure must be quoted with its whole paragraph, so that the README cannot leave out a condition.
func TestReadmeQuotesItsFigures(t *testing.T) {
	read := func(page string) string { return readPage(t, page) }
	for _, anchor := range []string{"limits", "figures"} {
		text := section(read("README.md"), anchor)
		if !numeral.MatchString(text) {
			t.Errorf("README.md#%s is missing, or has no figure", anchor)
		}
		for _, item := range paragraphs(text) {
			if err := checkQuote(item, read); err != nil {
				t.Errorf("README.md#%s: %v:\n%s", anchor, err, item)
			}
		}
	}
}

// The check of quotes must refuse a changed figure, a missing condition, and a wrong or missing link.
func TestCheckQuote(t *testing.T) {
	pages := map[string]string{
		benchmarksPage: "## Workers\n\nIt carries 5,000\nworkers. The [lease](a.md) is 10 s.\n\n## Writes\n\nNone.\n",
		"memory.md":    "## Memory\n\n### Chains\n\n| 1 GiB | 178,000 |\n\n## Disk\n\n5 GiB\n",
	}
	const workers = "- [Workers](" + benchmarksPage + "#workers): "
	const writes = "- [Writes](" + benchmarksPage + "#writes): "
	for item, valid := range map[string]bool{
		workers + "It carries 5,000 workers. The lease is 10 s.": true,
		workers + "It carries 6,000 workers. The lease is 10 s.": false,
		workers + "It carries 5,000 workers.":                    false,
		workers + "It carries thousands of workers.":             false,
		writes + "It carries 5,000 workers. The lease is 10 s.":  false,
		"- It carries 5,000 workers.":                            false,
		"- It does not replicate writes.":                        true,
		"- 1 GiB allows [178,000 chains](memory.md#memory).":     true,
		"- 1 GiB allows [78,000 chains](memory.md#memory).":      false,
		"- 5 GiB allow [178,000 chains](memory.md#memory).":      false,
	} {
		err := checkQuote(item, func(page string) string { return pages[page] })
		if (err == nil) != valid {
			t.Errorf("%s: the error is %v, but valid is %v", item, err, valid)
		}
	}
}

// No other page of the manual may report a measurement, because nobody would renew the figure there.
func TestFiguresHaveOneHome(t *testing.T) {
	pages, err := fs.Glob(os.DirFS("../../.."), "docs/*/*.md")
	if err != nil || !slices.Contains(pages, benchmarksPage) {
		t.Fatalf("the manual has the pages %q, want %s among them: %v", pages, benchmarksPage, err)
	}
	for _, page := range pages {
		prose := strings.Join(paragraphs(readPage(t, page)), "\n")
		found := measurement.FindAllString(prose, -1)
		switch {
		case page == benchmarksPage && found == nil:
			t.Errorf("the pattern finds no measurement in %s, so it would miss those of other pages", page)
		case page != benchmarksPage && found != nil:
			t.Errorf("%s reports a measurement with the words %q: move it to %s", page, found, benchmarksPage)
		}
	}
}

// checkQuote compares a paragraph or list item of the README with the section of its first link.
func checkQuote(item string, read func(page string) string) error {
	numbers := numeral.FindAllString(withoutLinks(item), -1)
	link := markdownLink.FindStringSubmatch(item)
	if link == nil {
		if numbers != nil {
			return fmt.Errorf("the figures %q need a link to their source", numbers)
		}
		return nil
	}
	page, anchor, _ := strings.Cut(link[2], "#")
	source := paragraphs(withoutLinks(section(read(page), anchor)))
	if page == benchmarksPage && (anchor != "" || numbers != nil) {
		quote := withoutLinks(itemLabel.ReplaceAllString(item, ""))
		if !slices.Contains(source, quote) {
			return fmt.Errorf("%s has no paragraph with exactly these words", link[2])
		}
		return nil
	}
	known := numeral.FindAllString(strings.Join(source, " "), -1)
	for _, number := range numbers {
		if !slices.Contains(known, number) {
			return fmt.Errorf("%s does not have the figure %s", link[2], number)
		}
	}
	return nil
}

// readPage returns a page of this repository without its code blocks.
func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", filepath.FromSlash(page)))
	if err != nil {
		t.Fatal(err)
	}
	return codeBlock.ReplaceAllString(string(text), "")
}

// section returns the text below a heading, with its subsections. An empty anchor means the whole page.
func section(page, anchor string) string {
	if anchor == "" {
		return page
	}
	var text strings.Builder
	level := 0 // of the heading, once it is found
	for line := range strings.Lines(page) {
		title := strings.TrimLeft(line, "#")
		depth := len(line) - len(title)
		switch {
		case level > 0 && depth > 0 && depth <= level:
			return text.String()
		case level > 0:
			text.WriteString(line)
		case depth > 0 && headingAnchor(strings.TrimSpace(title)) == anchor:
			level = depth
		}
	}
	return text.String()
}

// paragraphs returns each paragraph and list item of a text as one line.
func paragraphs(text string) []string {
	var all []string
	text = strings.ReplaceAll(text, "\n- ", "\n\n- ")
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if words := strings.Fields(paragraph); len(words) > 0 {
			all = append(all, strings.Join(words, " "))
		}
	}
	return all
}

// withoutLinks replaces each link by its text.
func withoutLinks(text string) string { return markdownLink.ReplaceAllString(text, "$1") }
