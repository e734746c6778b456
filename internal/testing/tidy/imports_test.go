package tidy

import (
	"os"
	"path"
	"strings"
	"testing"
)

const picturePage = "docs/internals/architecture.md"

// Every package of the product must be in the picture of the packages, and import neither one above
// it nor a tool for tests.
func TestImportsPointDown(t *testing.T) {
	lines := readPicture(t)
	module := House().Module + "/"
	used := map[string]bool{}
	_, files := productFiles(t)
	for _, f := range files {
		from := lines.folderOf(path.Dir(f.path))
		used[from] = true
		if from == "" && f.path != "doc.go" {
			t.Errorf("%s: add its package to the picture in %s", f.path, picturePage)
		}
		for _, spec := range f.ast.Imports {
			dir, ours := strings.CutPrefix(importPath(spec), module)
			to := lines.folderOf(dir)
			switch {
			case !ours:
			case forTests.MatchString(dir + "/"):
				t.Errorf("%s imports %s, which is only for tests", f.path, dir)
			case to != "" && lines[to] < lines[from]:
				t.Errorf("%s imports %s, but %s has %s above %s", f.path, dir, picturePage, to, from)
			}
		}
	}
	for folder := range lines {
		if !used[folder] {
			t.Errorf("%s: the picture names %s, which has no package", picturePage, folder)
		}
	}
}

// A picture maps the folders that it names to their lines, counted from the top.
type picture map[string]int

// readPicture reads the first code block of the page. Each line begins with a folder, or with several
// in the form a/{b,c}.
func readPicture(t *testing.T) picture {
	t.Helper()
	page, err := os.ReadFile("../../../" + picturePage)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```\n")
	block, _, _ := strings.Cut(rest, "```")
	lines := picture{}
	for number, line := range strings.Split(block, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		prefix, names, _ := strings.Cut(strings.TrimSuffix(words[0], "}"), "{")
		for name := range strings.SplitSeq(names, ",") {
			lines[prefix+name] = number
		}
	}
	return lines
}

// folderOf returns the closest folder of the picture that includes dir, or "".
func (p picture) folderOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, ok := p[dir]; ok {
			return dir
		}
	}
	return ""
}
