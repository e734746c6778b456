package tidy

import (
	"cmp"
	"fmt"
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	indexPage = "docs/README.md"
	// The pages in this folder also name code that is not exported.
	internalsFolder = "docs/internals/"
)

var (
	// A page that any text names by its path from the root, as in: See "Heading" in PAGE#ANCHOR.
	pageMention = regexp.MustCompile(`(?:"([^"\\]+)\\?" in )?` +
		`\b((?:docs/[\w/-]+|CHANGELOG|CONTRIBUTING|MIGRATION)\.md)(?:#([\w-]+))?`)
	pageLink   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	pageAnchor = regexp.MustCompile(`<a id="([^"]+)">`)
	codeName   = regexp.MustCompile("`([a-z][a-z0-9]*)\\.([A-Za-z][A-Za-z0-9]*)`")
)

// checkReferences checks the references in one line of text: pages that comments, messages and alerts
// name and, in Markdown files, local links and names of code.
func (c *checker) checkReferences(rel string, number int, line string) {
	if path.Ext(rel) == ".md" {
		c.checkMarkdown(rel, number, line)
		line = pageLink.ReplaceAllString(line, "")
	}
	if !strings.Contains(line, ".md") {
		return
	}
	for _, m := range pageMention.FindAllStringSubmatch(line, -1) {
		c.checkTarget(rel, number, m[2], cmp.Or(m[3], headingAnchor(m[1])))
	}
}

// checkMarkdown checks the links and names of code in one line of a page.
func (c *checker) checkMarkdown(rel string, number int, line string) {
	for _, m := range pageLink.FindAllStringSubmatch(line, -1) {
		if strings.Contains(m[1], "://") || strings.HasPrefix(m[1], "mailto:") {
			continue
		}
		file, anchor, _ := strings.Cut(m[1], "#")
		target := path.Join(path.Dir(rel), cmp.Or(file, path.Base(rel)))
		c.checkTarget(rel, number, target, anchor)
		if rel == indexPage {
			c.indexed = append(c.indexed, target)
		}
	}
	if rel == "CHANGELOG.md" {
		return // it may name code that no longer exists
	}
	for _, m := range codeName.FindAllStringSubmatch(line, -1) {
		if strings.HasPrefix(rel, internalsFolder) || ast.IsExported(m[2]) {
			c.checkCodeName(rel, number, m[1], m[2])
		}
	}
}

// checkTarget checks that a file exists and, if it is a page, has the anchor.
func (c *checker) checkTarget(rel string, number int, target, anchor string) {
	if _, err := os.Stat(filepath.Join(c.tree.root, filepath.FromSlash(target))); err != nil {
		c.reportReference(rel, number, target, "there is no file %s: update the link", target)
	} else if anchor != "" && path.Ext(target) == ".md" && !c.hasAnchor(target, anchor) {
		c.reportReference(rel, number, target, "%s has no heading or anchor %q: update the link", target, anchor)
	}
}

// checkIndex checks that the index links to every page of the manual. It runs after checkText.
func (c *checker) checkIndex() {
	for _, rel := range c.tree.texts {
		isPage := strings.HasPrefix(rel, "docs/") && path.Ext(rel) == ".md"
		if isPage && rel != indexPage && !slices.Contains(c.indexed, rel) {
			c.reportReference(rel, 1, rel, "%s has no link to this page: add it to the index", indexPage)
		}
	}
}

// checkCodeName checks that a package of the tree declares the name. It ignores other
// packages, such as those of the standard library.
func (c *checker) checkCodeName(rel string, number int, pkg, name string) {
	if c.declared == nil {
		c.declared = c.tree.declaredNames()
	}
	where := c.declared[name]
	if slices.Contains(where, pkg) || !slices.ContainsFunc(c.tree.packages, func(p *goPackage) bool { return path.Base(p.dir) == pkg }) {
		return
	}
	hint := "nothing has that name"
	if len(where) > 0 && len(where) <= 3 {
		hint = "package " + strings.Join(where, ", ") + " has one"
	}
	c.reportReference(rel, number, pkg+"."+name, "package %s declares no %s (%s): update the page", pkg, name, hint)
}

func (c *checker) reportReference(rel string, number int, name, format string, args ...any) {
	c.found = append(c.found, Violation{Rule: RuleReference, File: rel, Line: number, Name: name, Text: fmt.Sprintf(format, args...)})
}

// hasAnchor reports whether a page has a heading or anchor with that name.
func (c *checker) hasAnchor(page, anchor string) bool {
	if c.anchors == nil {
		c.anchors = map[string][]string{}
	}
	if _, ok := c.anchors[page]; !ok {
		c.anchors[page] = readAnchors(filepath.Join(c.tree.root, filepath.FromSlash(page)))
	}
	return slices.Contains(c.anchors[page], anchor)
}

// readAnchors returns the anchors of a page, or none if it cannot be read.
func readAnchors(file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		return []string{}
	}
	list := []string{}
	for line := range strings.SplitSeq(string(text), "\n") {
		if m := pageAnchor.FindStringSubmatch(line); m != nil {
			list = append(list, m[1])
		}
		if strings.HasPrefix(line, "#") {
			list = append(list, headingAnchor(strings.TrimLeft(line, "# ")))
		}
	}
	return list
}

// headingAnchor returns the anchor that GitHub creates for a heading.
func headingAnchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

// declaredNames maps the name of each function, method, type, constant and variable of the
// tree, including tests, to the packages that declare it.
func (t *tree) declaredNames() map[string][]string {
	names := map[string][]string{}
	for _, p := range t.packages {
		add := func(id *ast.Ident) {
			if pkg := path.Base(p.dir); !slices.Contains(names[id.Name], pkg) {
				names[id.Name] = append(names[id.Name], pkg)
			}
		}
		for _, f := range p.files {
			for _, decl := range f.ast.Decls {
				eachDeclared(decl, add)
			}
		}
	}
	return names
}

// eachDeclared calls add for every name that a declaration introduces.
func eachDeclared(decl ast.Decl, add func(*ast.Ident)) {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		add(d.Name)
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.TypeSpec:
				add(s.Name)
			case *ast.ValueSpec:
				for _, name := range s.Names {
					add(name)
				}
			}
		}
	}
}
