package openapi

import (
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "update comments.json")

// comments.json has the present comments of the structs of package api.
func TestComments(t *testing.T) {
	files, err := filepath.Glob("../../../*.go")
	if err != nil {
		t.Fatal(err)
	}
	comments := map[string]string{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		addComments(comments, file)
	}
	text, err := json.MarshalIndent(comments, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile("comments.json", append(text, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(commentsJSON, string(text)+"\n"); diff != "" {
		t.Errorf("comments.json is out of date: run make golden\n%s", diff)
	}
}

// docLink matches a link of a Go comment.
var docLink = regexp.MustCompile(`\[([A-Z][\w.]*)\]`)

func addComments(to map[string]string, file *ast.File) {
	add := func(name string, comment *ast.CommentGroup) {
		if text := strings.Join(strings.Fields(comment.Text()), " "); text != "" {
			to[name] = docLink.ReplaceAllString(text, "$1")
		}
	}
	var doc *ast.CommentGroup
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.GenDecl:
			doc = n.Doc
		case *ast.TypeSpec:
			s, ok := n.Type.(*ast.StructType)
			if !ok {
				continue
			}
			add(n.Name.Name, doc)
			for _, f := range s.Fields.List {
				for _, name := range f.Names {
					// A comment that does not begin with the field's name is about a group of fields.
					if strings.HasPrefix(f.Doc.Text(), name.Name+" ") {
						add(n.Name.Name+"."+name.Name, f.Doc)
					}
					add(n.Name.Name+"."+name.Name, f.Comment)
				}
			}
		}
	}
}
