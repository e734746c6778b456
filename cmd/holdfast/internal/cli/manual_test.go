package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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
	const top = "../../../../"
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
