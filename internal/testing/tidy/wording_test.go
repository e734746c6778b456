package tidy

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The pages must say "database" for a chain with acks, and only the pages on upgrades may speak of old releases.
func TestWordsOfTheManual(t *testing.T) {
	const root = "../../.."
	history := []string{"CHANGELOG.md", "MIGRATION.md", "docs/operate/upgrade.md"}
	rules := []struct {
		words  *regexp.Regexp
		advice string
		except []string
	}{
		{
			words:  regexp.MustCompile("(?i)\\bchains?\\s+with\\s+`?(--)?acks\\b"),
			advice: `write "database"`,
			except: []string{"MIGRATION.md"}, // it quotes the old messages
		},
		{
			// The first group keeps addresses such as 10.0.1.0 and versions of other modules from matching.
			words:  regexp.MustCompile(`(?i)(^|[\s(])0\.[123]\.0\b|\b(older|earlier)\s+(releases?|builds?)\b`),
			advice: "move this to MIGRATION.md",
			except: append([]string{
				"CONTRIBUTING.md",         // how compatibility is tested
				"docs/internals/rules.md", // the rules also hold for old data
			}, history...),
		},
		{
			words:  regexp.MustCompile(`(?i)\b(below|from)\s+(feature\s+)?level\s+\d+`),
			advice: "move this to the feature levels in MIGRATION.md",
			except: append([]string{"CONTRIBUTING.md", "docs/internals/rules.md"}, history...),
		},
	}
	source, err := readTree(root, House())
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range source.texts {
		if path.Ext(page) != ".md" || strings.Contains(page, "testdata/") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		text := string(data)
		for _, rule := range rules {
			if slices.Contains(rule.except, page) {
				continue
			}
			for _, at := range rule.words.FindAllStringIndex(text, -1) {
				line := 1 + strings.Count(text[:at[1]], "\n")
				t.Errorf("%s:%d: %q: %s", page, line, text[at[0]:at[1]], rule.advice)
			}
		}
	}
}
